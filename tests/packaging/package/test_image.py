"""The image of the release: alone, and as the services of the compose file."""

import json
import shutil

from commands import VERSION, conda, curl, run
from containers import get, publish_a_record, put, wait_for_group, wait_for_the_record
from harness import eventually


def volume(host, name, target):
    """A named volume. A new one gets the owner and the mode of its target in the image, as with Docker."""
    folder = host.folder / f"volume-{name}"
    if not folder.exists():
        run("cp", "--archive", f"{host.image}/rootfs{target}", folder)
    return folder, target, "rw"


def test_the_archive_loads_as_a_docker_archive_under_its_name(packages, tmp_path):
    # The fixture `image` reads it as an OCI layout.
    buildah = ["buildah", "--root", tmp_path / "images", "--runroot", tmp_path / "run", "--storage-driver", "vfs"]
    run(*buildah, "pull", f"docker-archive:{next(packages.glob('*.oci.tar'))}")
    (loaded,) = json.loads(run(*buildah, "images", "--json"))
    shutil.rmtree(tmp_path / "images")
    assert loaded["names"] == [f"localhost/portolan:{VERSION}"]


def test_the_image_serves_by_default_and_not_as_root(host):
    container = host.start("alone", None, {}, [volume(host, "data", "/var/lib/portolan")])
    put(container, "greeting", "hello")
    assert container.execute("stat", "-c", "%u:%g", "/var/lib/portolan/data/member.json") == "65532:65532"
    container.execute("grep", "-q", "BEGIN CERTIFICATE", "/etc/ssl/certs/ca-certificates.crt")
    container.execute("test", "-s", "/usr/share/doc/busybox/copyright", "-a", "-s", "/var/lib/dpkg/status.d/libc6")
    container.stop()


def test_the_services_of_the_compose_file_form_one_group(packages, host):
    (file,) = packages.glob("*.compose.yaml")
    services = json.loads(run(conda("docker-compose"), "--file", file, "config", "--format=json"))["services"]
    assert {service["image"] for service in services.values()} == {f"localhost/portolan:{VERSION}"}

    def start(name):
        service = services[name]
        mounts = [volume(host, mount["source"], mount["target"]) for mount in service["volumes"]]
        return host.start(name, service["entrypoint"], service["environment"], mounts)

    members = [start(name) for name in services]
    wait_for_group(members)
    put(members[1], "greeting", "hello")
    publish_a_record(members[2])
    members[0].execute(*services["member-1"]["healthcheck"]["test"][1:])

    # The published ports.
    api, *dns = services["member-1"]["ports"]
    shared = host.folder / "volume-shared"
    token = (shared / "admin-token").read_text().strip()
    options = ["--cacert", shared / "ca.crt", "--connect-to", f"::{members[0].address}:{api['target']}"]
    curl(host.network, *options, "--oauth2-bearer", token, f"https://localhost:{api['published']}/api/v1/members")
    assert {port["protocol"] for port in dns} == {"udp", "tcp"}
    for port in dns:
        wait_for_the_record(members[0], port["target"], port["protocol"])
    eventually("a backup", lambda: members[2].execute("sh", "-c", "portolan backup --verify /var/backups/portolan/*"))

    # Without its data, the founder waits for the others, and it stops when it is asked to.
    for member in members:
        member.stop()
        assert token not in member.log.read_text() and "portolan-invite-" not in member.log.read_text()
    (host.folder / "volume-data-1").rename(host.folder / "kept")
    empty = start("member-1")
    empty.wait_for_line("not founding a group: member-2")
    empty.stop()

    shutil.rmtree(host.folder / "volume-data-1")
    (host.folder / "kept").rename(host.folder / "volume-data-1")
    members = [start(name) for name in services]
    assert get(members[0], "greeting") == "hello"
