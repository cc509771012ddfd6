"""The packages, built once for all tests."""

import os
import shutil
from contextlib import ExitStack
from pathlib import Path

import pytest
from commands import PACKAGE, VERSION, run
from containers import Host
from harness import PORTOLAN
from kubernetes import Cluster

HERE = Path(__file__).parent


def pytest_configure():
    if os.geteuid() != 0:
        raise pytest.UsageError("the tests of packages need root: they install and boot in namespaces of their own")


@pytest.fixture(scope="session")
def build(tmp_path_factory):
    """Builds a revision into a new directory."""
    folder = tmp_path_factory.mktemp("packages")
    options = {"PORTOLAN": str(PORTOLAN), "PACKAGE_COMPRESSION": "none"}

    def build(revision, *formats):
        run(PACKAGE / "build.sh", folder / revision, *formats, PACKAGE_REVISION=revision, **options)
        return folder / revision

    yield build
    shutil.rmtree(folder)


@pytest.fixture(scope="session")
def packages(build):
    """What `make release` writes."""
    return build("1", "all")


@pytest.fixture(scope="session")
def upgrades(build):
    return build("2", "deb", "rpm")


@pytest.fixture(scope="session")
def unpacked(packages):
    """The files of the .deb."""
    run("dpkg-deb", "--extract", *packages.glob("*.deb"), packages / "unpacked")
    return packages / "unpacked"


@pytest.fixture(scope="session")
def image(packages):
    """The image as a bundle for a runtime."""
    layout, bundle = packages.parent / "layout", packages.parent / "bundle"
    layout.mkdir()
    run("tar", "--extract", "--file", *packages.glob("*.oci.tar"), "--directory", layout)
    run("umoci", "unpack", "--image", f"{layout}:localhost/portolan:{VERSION}", bundle)
    return bundle


@pytest.fixture
def host(image, tmp_path):
    with ExitStack() as stack:
        yield Host(stack, tmp_path, image)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with ExitStack() as stack:
        cluster = Cluster(stack, tmp_path_factory.mktemp("cluster"))
        cluster.client("kubectl", "apply", "--filename", HERE / "service-monitors.yaml")
        cluster.client("kubectl", "wait", "--for=condition=Established", "--filename", HERE / "service-monitors.yaml")
        yield cluster


@pytest.fixture(scope="module")
def chart(packages):
    (file,) = packages.glob("*.tgz")
    return file
