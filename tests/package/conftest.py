"""The packages, built once for all tests."""

import os
import shutil

import pytest
from commands import PACKAGE, run
from harness import PORTOLAN


def pytest_configure():
    if os.geteuid() != 0:
        raise pytest.UsageError("the tests of packages need root: they install and boot in namespaces of their own")


@pytest.fixture(scope="session")
def build(tmp_path_factory):
    """Builds a revision into a new directory."""
    folder = tmp_path_factory.mktemp("packages")
    options = {"PORTOLAN": str(PORTOLAN), "PACKAGE_COMPRESSION": "none"}

    def build(revision):
        run(PACKAGE / "build.sh", folder / revision, "deb", "rpm", PACKAGE_REVISION=revision, **options)
        return folder / revision

    yield build
    shutil.rmtree(folder)


@pytest.fixture(scope="session")
def packages(build):
    return build("1")


@pytest.fixture(scope="session")
def upgrades(build):
    return build("2")


@pytest.fixture(scope="session")
def unpacked(packages):
    """The files of the .deb."""
    run("dpkg-deb", "--extract", *packages.glob("*.deb"), packages / "unpacked")
    return packages / "unpacked"
