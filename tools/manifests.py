"""Write the Kubernetes manifests that the Helm chart makes with its defaults: `make charts` has what this needs."""

from pathlib import Path

import helm_python

PROJECT = Path(__file__).parents[1]
CHART = PROJECT / "deploy" / "helm" / "engram"
PATH = PROJECT / "deploy" / "kubernetes" / "engram.yaml"

HEADER = """\
# What the Helm chart makes with its defaults (tools/manifests.py): change it there, but for the image.
#
# It has no secret: create the namespace and the Secrets engram-operator and engram-certificates first, as "Without Helm" in
# deploy/helm/engram/README.md says. That page also has the steps for nodes that run without them. Then:
#
#   kubectl apply -f deploy/kubernetes/engram.yaml
"""

SECRETS = {"keySecret": "engram-operator", "nodesTls": {"secret": "engram-certificates"}}
"""Named, so that the chart makes none: whatever it made would be in git, and the same for everybody."""


def render_manifests() -> str:
    """Return the text of the manifests."""
    with helm_python.Chart.load(str(CHART)) as chart:
        templates = chart.render(SECRETS, name="engram", namespace="engram")
    texts = [text.strip() for name, text in sorted(templates.items()) if name.endswith(".yaml") and text.strip()]
    texts = ["\n".join(_add_namespace(text)) for text in texts]
    return HEADER + "".join(f"---\n{text}\n" for text in texts)


def _add_namespace(text: str) -> list[str]:
    """Add the namespace to each object: Helm passes it outside the manifests, but `kubectl apply` reads it from them."""
    lines = []
    for line in text.replace(
        "app.kubernetes.io/managed-by: Helm", "app.kubernetes.io/managed-by: kubectl"
    ).splitlines():
        lines.append(line)
        if line == "metadata:":
            lines.append("  namespace: engram")
    return lines


if __name__ == "__main__":
    PATH.write_text(render_manifests(), encoding="utf-8")
