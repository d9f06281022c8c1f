"""The Helm chart by Helm's own engine, and what it makes by the schemas of Kubernetes: `make charts`."""

import re
import shutil
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import aiohttp
import pytest
import yaml

from engram import __version__
from engram.tls.nodes import CA_FILE, CERTIFICATE_FILE, KEY_FILE
from engram_client import AsyncEngram
from tests.deployment.kubernetes import MANIFESTS, Cluster, Objects, index_objects, read_manifests

helm = pytest.importorskip("helm_python", reason="NOT CHECKED: the Helm chart; `make charts` does, as CI does")

import kubernetes_validate  # noqa: E402

from tools.manifests import CHART, render_manifests  # noqa: E402

VERSIONS = ("1.25", "1.33")

UPLOAD: Mapping[str, Any] = {
    "backup": {"upload": {"path": "backups/cell-a", "secret": "s3", "endpoint": "http://s3:8333"}}
}

FULL: Mapping[str, Any] = {
    "replicas": 5,
    "hosts": ["memory.example.com"],
    "settings": {"EMBEDDER": "openai", "ENGRAM_HISTORY_DAYS": 90, "SNAPSHOT_LOG_THRESHOLD": 1_000_000},
    "settingsSecret": "keys",
    "imagePullSecrets": [{"name": "pull"}],
    "storage": {"className": "fast"},
    "backup": {"className": "slow", "encryptTo": ["age1office", "age1home"], "keySecret": "backups"},
    "monitoring": {"enabled": True, "labels": {"release": "monitoring"}},
    "tls": {"secret": "web"},
    "nodesTls": {"secret": "nodes", "mode": "both"},
    "clients": {"namespaceLabels": {"agents": "yes"}, "addresses": ["10.0.0.0/16"]},
    "nodeSelector": {"disk": "local"},
    "tolerations": [{"key": "memory", "operator": "Exists"}],
}


def render_chart(
    values: Mapping[str, Any], name: str = "engram", folder: Path = CHART, *, is_upgrade: bool = False
) -> Iterator[Any]:
    """Yield the objects that the chart makes."""
    with helm.Chart.load(str(folder)) as chart:
        texts = chart.render(dict(values), name=name, namespace="agents", is_upgrade=is_upgrade)
    for path, text in texts.items():
        if path.endswith(".yaml"):
            yield from filter(None, yaml.safe_load_all(text))


def test_manifests_equal_the_rendered_chart() -> None:
    assert MANIFESTS.read_text() == render_manifests(), "run: make charts ARGS=--write"


def test_manifests_have_no_secret() -> None:
    assert "Secret" not in {kind for kind, _ in read_manifests()}


@pytest.mark.node
@pytest.mark.timeout(300)
async def test_a_new_release_requires_keys_and_certificates_and_backs_up(tmp_path: Path) -> None:
    cluster = Cluster(index_objects(render_chart({})), tmp_path)

    async with cluster.running(), aiohttp.ClientSession(f"http://{cluster.address}") as http:
        async with AsyncEngram(f"http://{cluster.address}", key=await cluster.make_app_key()) as engram:
            await engram.session("s").add("The boat is called Otter.")
        async with http.get("/sessions/s/messages") as keyless:
            status = keyless.status
        raft_tls = await cluster.pods[0].container.run("printenv", "RAFT_TLS")
        backup, deletions = sorted((await cluster.back_up()).iterdir())

    assert (status, raft_tls) == (401, "required\n")
    assert b"Otter" in backup.read_bytes()
    assert deletions.name == f"{backup.name}.deletions"


def upgrade(running: Objects, values: Mapping[str, Any], folder: Path) -> Objects:
    """Render an upgrade. Offline, `lookup` finds nothing, so a copy of the chart looks into `global` instead."""
    shutil.copytree(CHART, folder, dirs_exist_ok=True)
    for path in (folder / "templates").iterdir():
        path.write_text(
            re.sub(r'lookup "\S+" (\S+) \S+ (.+) (-?}})', r"dig \1 \2 dict $.Values.global \3", path.read_text())
        )
    nodes = running["StatefulSet", "engram"]["spec"]
    found = {"Pod": {f"engram-{number}": nodes["template"] for number in range(nodes["replicas"])}}
    for (kind, name), one in running.items():
        found.setdefault(kind, {})[name] = one
    return index_objects(render_chart({**values, "global": found}, folder=folder, is_upgrade=True))


def read_setting(objects: Objects, name: str) -> str | None:
    [container] = objects["StatefulSet", "engram"]["spec"]["template"]["spec"]["containers"]
    return next((variable["value"] for variable in container["env"] if variable["name"] == name), None)


def list_secrets(objects: Objects) -> list[Any]:
    return [one["data"] for (kind, _), one in objects.items() if kind == "Secret"]


OPEN_RELEASE: Objects = {
    ("StatefulSet", "engram"): {
        "metadata": {"labels": {"app.kubernetes.io/version": "0.8.0"}},
        "spec": {
            "replicas": 3,
            "template": {"spec": {"containers": [{"env": [{"name": "RAFT_ADDR", "value": "0.0.0.0:9001"}]}]}},
        },
    }
}
OPTIONAL: Mapping[str, Any] = {"settings": {"ENGRAM_AUTH": "optional"}}


@pytest.mark.parametrize("values", [{}, {"keySecret": "own"}])
def test_an_upgrade_that_may_lock_apps_out_is_refused(values: Mapping[str, Any], tmp_path: Path) -> None:
    still_open = upgrade(OPEN_RELEASE, {**values, **OPTIONAL}, tmp_path)

    for running in (OPEN_RELEASE, still_open):
        with pytest.raises(helm.HelmError, match=r"settings\.ENGRAM_AUTH=optional"):
            upgrade(running, values, tmp_path)


def test_an_upgrade_that_cannot_see_the_nodes_is_refused() -> None:
    with pytest.raises(helm.HelmError, match=r"settings\.ENGRAM_AUTH=optional"):
        list(render_chart({}, is_upgrade=True))


def test_an_open_release_closes_step_by_step_and_keeps_its_secrets(tmp_path: Path) -> None:
    steps = [OPEN_RELEASE]

    for values in (OPTIONAL, OPTIONAL, {"settings": {"ENGRAM_AUTH": "auto"}}, {}):
        steps.append(upgrade(steps[-1], values, tmp_path))

    assert [read_setting(step, "RAFT_TLS") for step in steps[1:]] == ["both", "required", "required", "required"]
    assert len(list_secrets(steps[1])) == 2
    assert list_secrets(steps[-1]) == list_secrets(steps[1])


def test_no_two_releases_share_a_secret() -> None:
    one, other = (
        {text for data in list_secrets(index_objects(render_chart({}))) for text in data.values()} for _ in range(2)
    )

    assert one
    assert one.isdisjoint(other)


@pytest.mark.parametrize("values", [{}, FULL, UPLOAD], ids=["defaults", "everything set", "upload"])
@pytest.mark.parametrize("version", VERSIONS)
def test_rendered_chart_matches_kubernetes_schemas(values: Mapping[str, Any], version: str) -> None:
    objects = list(render_chart(values))

    for one in objects:
        if not one["apiVersion"].startswith("monitoring."):  # of the Prometheus Operator
            kubernetes_validate.validate(one, version, strict=True)
    assert len(objects) == (12 if values is FULL else 10)


def test_chart_values_reach_the_nodes() -> None:
    [nodes] = [one for one in render_chart(FULL, "memory") if one["kind"] == "StatefulSet"]
    [container] = nodes["spec"]["template"]["spec"]["containers"]
    settings = {one["name"]: one.get("value") for one in container["env"]}

    assert settings["EMBEDDER"] == "openai"
    assert settings["ENGRAM_HISTORY_DAYS"] == "90"
    assert settings["SNAPSHOT_LOG_THRESHOLD"] == "1000000"
    assert settings["ENGRAM_HOSTS"] == "memory-engram.agents,memory-engram.agents.svc,memory.example.com"
    assert settings["CLUSTER_PEERS"].count("memory-engram-nodes.agents.svc.cluster.local:9001") == 5
    assert container["image"] == f"engram:{__version__}"


def container_of(kind: str, values: Mapping[str, Any]) -> Any:
    """Return the one container of the only object of this kind."""
    [one] = [one for one in render_chart(values) if one["kind"] == kind]
    [container] = one["spec"].get("jobTemplate", one)["spec"]["template"]["spec"]["containers"]
    return container


@pytest.mark.parametrize("kind", ["Job", "CronJob"])
def test_jobs_use_the_configured_key(kind: str) -> None:
    def env(**values: Any) -> Any:
        return container_of(kind, values).get("env")

    of_secret = {"secretKeyRef": {"name": "keys", "key": "ENGRAM_OPERATOR_KEY", "optional": True}}
    made = {"secretKeyRef": {"name": "engram-operator", "key": "ENGRAM_OPERATOR_KEY"}}
    assert env() == [{"name": "ENGRAM_OPERATOR_KEY", "valueFrom": made}]
    assert env(keySecret="own")[0]["valueFrom"]["secretKeyRef"]["name"] == "own"
    assert env(settingsSecret="keys") == [*env(), {"name": "ENGRAM_KEY", "valueFrom": of_secret}]
    assert env(settings={"ENGRAM_OPERATOR_KEY": "k" * 32}) == [{"name": "ENGRAM_KEY", "value": "k" * 32}]


def list_pods(values: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the pod of each object that has one, by the object's kind."""
    objects = [one for one in render_chart(values) if one["kind"] in {"StatefulSet", "Job", "CronJob"}]
    return {one["kind"]: one["spec"].get("jobTemplate", one)["spec"]["template"]["spec"] for one in objects}


def test_every_pod_passes_a_quota_and_runs_where_the_nodes_may() -> None:
    pods = list_pods({**FULL, **UPLOAD})

    assert len(pods) == 3
    for pod in pods.values():
        assert (pod["nodeSelector"], pod["tolerations"]) == (FULL["nodeSelector"], FULL["tolerations"])
        for container in [*pod.get("initContainers", ()), *pod["containers"]]:
            assert container["resources"]["requests"].keys() == {"cpu", "memory"}
            assert "memory" in container["resources"]["limits"]


def test_an_installation_that_waits_needs_no_hook_and_no_unused_volume() -> None:
    """Helm runs hooks after its wait, and most clusters bind a claim only for its first pod."""
    objects = list(render_chart({}))
    [claim] = [one["metadata"]["name"] for one in objects if one["kind"] == "PersistentVolumeClaim"]

    assert not any("helm.sh/hook" in one["metadata"].get("annotations", {}) for one in objects)
    assert [each["persistentVolumeClaim"]["claimName"] for each in list_pods({})["Job"]["volumes"]] == [claim]
    assert "volumes" not in list_pods({"backup": {"enabled": False}})["Job"]


def test_the_forming_job_gets_a_new_name_only_with_a_new_pod() -> None:
    """Kubernetes refuses to change the pod of a Job."""

    def name(**values: Any) -> str:
        return next(one["metadata"]["name"] for one in render_chart(values) if one["kind"] == "Job")

    assert name() == name(replicas=5) != name(image={"tag": "next"})


def test_nightly_job_can_have_its_own_key() -> None:
    of_secret = {"secretKeyRef": {"name": "backups", "key": "ENGRAM_KEY"}}

    assert container_of("CronJob", FULL)["env"] == [{"name": "ENGRAM_KEY", "valueFrom": of_secret}]


@pytest.mark.parametrize("keys", ["", "own"])
def test_prometheus_scrapes_each_node_once_and_has_the_key_that_nodes_take(keys: str) -> None:
    values = {"monitoring": {"enabled": True, "keySecret": keys}}
    objects = list(render_chart(values, "memory"))
    [monitor] = [one["spec"] for one in objects if one["kind"] == "ServiceMonitor"]
    [nodes] = [one["spec"]["template"]["spec"] for one in objects if one["kind"] == "StatefulSet"]
    secrets = [one["metadata"]["name"] for one in objects if one["kind"] == "Secret"]
    selector = monitor["selector"]["matchLabels"].items()
    services = [one["metadata"] for one in objects if one["kind"] == "Service"]

    assert [each["name"] for each in services if selector <= each["labels"].items()] == ["memory-engram"]
    assert ("memory-engram-metrics" in secrets) == (not keys)
    name = keys or "memory-engram-metrics"
    assert monitor["endpoints"][0]["authorization"]["credentials"] == {"name": name, "key": "ENGRAM_METRICS_KEY"}
    assert name in [each["secret"]["secretName"] for each in nodes["volumes"] if "secret" in each]


def test_each_node_finds_its_own_certificate() -> None:
    [nodes] = [one["spec"]["template"]["spec"] for one in render_chart(FULL) if one["kind"] == "StatefulSet"]
    [items] = [each["secret"]["items"] for each in nodes["volumes"] if each["name"] == "nodes-tls"]
    keys_by_path = {item["path"]: item["key"] for item in items}

    assert "RAFT_TLS_DIR=/run/engram/nodes/$NODE_ID" in nodes["containers"][0]["command"][-1]
    assert len(keys_by_path) == 3 * FULL["replicas"]
    assert [keys_by_path[f"5/{name}"] for name in (CA_FILE, CERTIFICATE_FILE, KEY_FILE)] == [
        "ca.crt",
        "node-5.crt",
        "node-5.key",
    ]


def test_backups_are_encrypted_to_the_keys_that_are_set() -> None:
    [job] = [one for one in render_chart(FULL) if one["kind"] == "CronJob"]
    [container] = job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"]

    written, _, backup_command, _ = container["command"][-1].splitlines()

    assert written == r"printf '%s\n' age1office age1home > /tmp/public-keys"
    assert backup_command.endswith(" --encrypt-to /tmp/public-keys /backups")


def test_the_upload_follows_the_backup_and_gets_only_the_credentials_of_the_storage() -> None:
    """`make drill-cells` runs both commands against an S3 server."""
    [job] = [one for one in render_chart({**UPLOAD, "settingsSecret": "keys"}) if one["kind"] == "CronJob"]
    pod = job["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    [backup], [upload] = pod["initContainers"], pod["containers"]
    settings = {one["name"]: one.get("value") for one in upload["env"]}

    assert backup == container_of("CronJob", {"settingsSecret": "keys"})
    assert [one["valueFrom"]["secretKeyRef"] for one in upload["env"] if "valueFrom" in one] == [
        {"name": "s3", "key": "AWS_ACCESS_KEY_ID"},
        {"name": "s3", "key": "AWS_SECRET_ACCESS_KEY"},
    ]
    assert (settings["BACKUP_PATH"], settings["RCLONE_S3_PROVIDER"]) == ("backups/cell-a", "Other")
    assert {"name": "backups", "mountPath": "/backups", "readOnly": True} in upload["volumeMounts"]


@pytest.mark.parametrize(
    ("values", "named"),
    [
        ({"replicas": 2}, "replicas"),
        ({"settings": {"NODE_ID": "7"}}, "NODE_ID"),
        ({"settings": {"RAFT_TLS": "off"}}, "RAFT_TLS"),
        ({"replica": 3}, "replica"),
        ({"backup": {"keepDays": 0}}, "keepDays"),
        ({"backup": {"upload": {"path": "backups/a"}}}, "backup.upload.secret"),
        ({"backup": {"upload": {"path": "s3://backups", "secret": "s3"}}}, "path"),
        ({"backup": {"encryptTo": ["age1x; rm -r /backups"]}}, "encryptTo"),
    ],
)
def test_a_wrong_value_is_named(values: Mapping[str, Any], named: str) -> None:
    with pytest.raises(helm.HelmError, match=named):
        list(render_chart(values))


def test_helm_finds_nothing_to_complain_about() -> None:
    assert not helm.lint(str(CHART))["errors"]
