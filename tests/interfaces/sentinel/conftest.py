"""One group for all tests. Each test has replica sets of its own."""

import pytest
from servers import Group


@pytest.fixture(scope="session")
def group(tmp_path_factory):
    with Group(tmp_path_factory.mktemp) as group:
        group.start()
        yield group
