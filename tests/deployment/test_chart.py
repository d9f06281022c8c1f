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
from engram.node.memory_plan import Machine, plan_memory
from engram.settings.config import MEBIBYTE, Config
from engram.tls.nodes import CA_FILE, CERTIFICATE_FILE, KEY_FILE
from engram.util.cgroup import MemoryLimit
from engram_client import AsyncEngram
from tests.deployment.kubernetes import MANIFESTS, Cluster, Objects, index_objects, read_manifests

helm = pytest.importorskip("helm_python", reason="NOT CHECKED: the Helm chart; `make charts` does, as CI does")

import kubernetes_validate  # noqa: E402

from tools.manifests import CHART, SECRETS, render_manifests  # noqa: E402

VERSIONS = ("1.25", "1.33")

UPLOAD: Mapping[str, Any] = {
    "backup": {"upload": {"path": "backups/cell-a", "secret": "s3", "endpoint": "http://s3:8333"}}
}

ACCOUNT: Mapping[str, Any] = {"serviceAccount": {"annotations": {"example.com/role": "engram"}}}

[POD_EXAMPLE] = [
    yaml.safe_load(block)
    for block in re.findall(r"^```yaml\n(.*?)^```", (CHART / "README.md").read_text(), re.DOTALL | re.MULTILINE)
    if "podTemplate" in block
]

FULL: Mapping[str, Any] = {
    **ACCOUNT,
    "podTemplate": POD_EXAMPLE["podTemplate"],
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


READY: Mapping[str, Any] = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}


def upgrade(running: Objects, values: Mapping[str, Any], folder: Path) -> Objects:
    """Render an upgrade. Offline, `lookup` finds nothing, so a copy of the chart looks into `global` instead.

    Pods that `running` does not list are ready.
    """
    shutil.copytree(CHART, folder, dirs_exist_ok=True)
    for path in (folder / "templates").iterdir():
        path.write_text(
            re.sub(r'lookup "\S+" (\S+) \S+ (.+) (-?}})', r"dig \1 \2 dict $.Values.global \3", path.read_text())
        )
    nodes = running["StatefulSet", "engram"]["spec"]
    found = {"Pod": {f"engram-{number}": nodes["template"] | READY for number in range(nodes["replicas"])}}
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


UNREADY_PODS = {
    "fails its probe": {
        "status": {"conditions": [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": "False"}]}
    },
    "is new": {"status": {"phase": "Pending"}},
    "is stopping": {**READY, "metadata": {"deletionTimestamp": "2027-01-05T03:17:00Z"}},
    "is gone": {},
}


@pytest.mark.parametrize("state", UNREADY_PODS)
def test_an_upgrade_is_refused_while_a_member_is_not_ready_unless_a_value_allows_it(state: str, tmp_path: Path) -> None:
    running = {**index_objects(render_chart(SECRETS)), ("Pod", "engram-0"): UNREADY_PODS[state]}

    with pytest.raises(helm.HelmError, match=r"Not ready: engram-0\. .* --set upgradeWhileNotReady=true"):
        upgrade(running, SECRETS, tmp_path)
    assert upgrade(running, {**SECRETS, "upgradeWhileNotReady": True}, tmp_path)


def test_pods_that_an_upgrade_adds_or_takes_away_need_not_be_ready(tmp_path: Path) -> None:
    grown = upgrade(index_objects(render_chart(SECRETS)), {**SECRETS, "replicas": 5}, tmp_path)

    shrunk = upgrade({**grown, ("Pod", "engram-4"): UNREADY_PODS["fails its probe"]}, SECRETS, tmp_path)

    assert shrunk["StatefulSet", "engram"]["spec"]["replicas"] == 3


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
    assert len(objects) == (13 if values is FULL else 10)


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


@pytest.mark.parametrize("core_count", [1, 64])
def test_a_node_requests_the_memory_that_it_plans(core_count: int) -> None:
    resources = container_of("StatefulSet", SECRETS)["resources"]
    limit = MemoryLimit(int(resources["limits"]["memory"].removesuffix("Gi")) * 1024 * MEBIBYTE, Path())

    plan = plan_memory(Config.from_env({}), Machine(core_count, 8 * limit.size_bytes, limit))

    assert sum(plan.shares.values()) <= int(resources["requests"]["memory"].removesuffix("Mi")) * MEBIBYTE


def test_every_port_and_service_has_both_families() -> None:
    objects = index_objects(render_chart({**SECRETS, "tls": {"secret": "web"}}))
    addresses = [read_setting(objects, name) for name in ("ENGRAM_BIND_ADDR", "ENGRAM_TLS_ADDR", "RAFT_ADDR")]
    policies = [one["spec"]["ipFamilyPolicy"] for (kind, _), one in objects.items() if kind == "Service"]

    assert addresses == ["[::]:3000", "[::]:3443", "[::]:9001"]
    assert policies == ["PreferDualStack", "PreferDualStack"]


def test_the_pod_template_adds_to_a_pod_and_takes_nothing_away() -> None:
    def render_pod(values: Mapping[str, Any]) -> Any:
        return index_objects(render_chart({**SECRETS, **values}))["StatefulSet", "engram"]["spec"]["template"]

    added = POD_EXAMPLE["podTemplate"]
    expected = render_pod({})
    expected["metadata"]["annotations"] |= added["metadata"]["annotations"]
    expected["spec"]["affinity"]["podAntiAffinity"] |= added["spec"]["affinity"]["podAntiAffinity"]
    expected["spec"]["volumes"] += added["spec"]["volumes"]
    expected["spec"]["containers"][0]["volumeMounts"] += added["spec"]["containers"][0]["volumeMounts"]

    assert render_pod({"podTemplate": added}) == expected


def test_the_pod_template_changes_items_by_their_ids_and_removes_with_null() -> None:
    node = {"name": "engram", "envFrom": [{"configMapRef": {"name": "more"}}], "lifecycle": None}
    spec = {
        "containers": [{"name": "proxy", "image": "proxy"}, node],
        "topologySpreadConstraints": [{"topologyKey": "topology.kubernetes.io/zone", "maxSkew": 2}],
    }

    pod = list_pods({**SECRETS, "podTemplate": {"spec": spec}})["StatefulSet"]

    merged, proxy = pod["containers"]
    [spread] = pod["topologySpreadConstraints"]
    assert proxy == {"name": "proxy", "image": "proxy"}
    assert merged["envFrom"] == [{"secretRef": {"name": "engram-operator"}}, *node["envFrom"]]
    assert "lifecycle" not in merged
    assert (spread["maxSkew"], spread["whenUnsatisfiable"]) == (2, "ScheduleAnyway")


@pytest.mark.parametrize(
    ("values", "name", "made"),
    [(ACCOUNT, "engram", ["engram"]), ({"serviceAccount": {"name": "own"}}, "own", [])],
    ids=["made", "existing"],
)
def test_with_a_service_account_no_pod_has_keys_of_a_bucket(values: Any, name: str, made: list[str]) -> None:
    """Only rendered: without keys, rclone would ask a cloud's metadata service."""
    values = {**SECRETS, **values, "backup": {"upload": {"path": "backups/cell-a"}}}

    pods = list_pods(values)

    [upload] = pods["CronJob"]["containers"]
    assert [pods[kind]["serviceAccountName"] for kind in ("StatefulSet", "CronJob")] == [name, name]
    assert [one["metadata"]["name"] for one in render_chart(values) if one["kind"] == "ServiceAccount"] == made
    assert {"name": "RCLONE_S3_ENV_AUTH", "value": "true"} in upload["env"]
    assert not any("valueFrom" in variable for variable in upload["env"])


def test_pods_keep_the_default_account_unless_another_is_set() -> None:
    assert not any("serviceAccountName" in pod for pod in list_pods(SECRETS).values())


def test_the_chart_works_as_a_dependency(tmp_path: Path) -> None:
    shutil.copytree(CHART, tmp_path / "charts" / "engram")
    dependency = {"name": "engram", "version": __version__, "condition": "engram.enabled"}
    parent = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": [dependency]}
    (tmp_path / "Chart.yaml").write_text(yaml.safe_dump(parent))
    values = {"engram": {"enabled": True, "replicas": 1}}

    objects = index_objects(render_chart(values, "shop", tmp_path))

    assert objects["StatefulSet", "shop-engram"]["spec"]["replicas"] == 1
    with pytest.raises(helm.HelmError, match=r"--set engram\.settings\.ENGRAM_AUTH=auto"):
        list(render_chart(values, "shop", tmp_path, is_upgrade=True))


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
        ({"podTemplate": {"affinity": {}}}, "affinity"),
        (
            {"podTemplate": {"spec": {"containers": [{"image": "proxy"}]}}},
            "containers in podTemplate needs the field name",
        ),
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
