"""The cache: its copy of a checkout, and the limit of its size."""

import fcntl
import os
import shutil
import subprocess
import time

from cache import trim
from mirror import content, git, sources, sync


def commit(root):
    git(root, "add", "--all")
    git(root, "-c", "user.name=a", "-c", "user.email=a@example.test", "commit", "--quiet", "--message=a")


def tree(root):
    return git(root, "rev-parse", "HEAD"), {name: content(root / name) for name in sources(root)}


def test_the_copy_follows_any_checkout_and_only_what_differs_is_written(tmp_path):
    first, clone, copy = tmp_path / "first", tmp_path / "clone", tmp_path / "copy"
    git(tmp_path, "init", "--quiet", "first")
    for name in ("same.rs", "changed.rs", "gone/deep/file.rs", "becomes-a-file/file.rs", "becomes-a-folder", "run"):
        (first / name).parent.mkdir(parents=True, exist_ok=True)
        (first / name).write_text(name)
    (first / ".gitignore").write_text("/target\n")
    (first / "link").symlink_to("gone")
    commit(first)
    sync(first, copy)
    assert tree(copy) == tree(first)
    (copy / "target").write_text("built")
    for name in ("same.rs", "changed.rs", ".git/HEAD"):
        os.utime(copy / name, (1, 1))

    git(tmp_path, "clone", "--quiet", "first", "clone")
    sync(clone, copy)
    assert (copy / ".git/HEAD").stat().st_mtime == 1

    # As after a checkout of older files: cargo must still see that this one has changed.
    (clone / "changed.rs").write_text("changed")
    os.utime(clone / "changed.rs", (0, 0))
    shutil.rmtree(clone / "gone")
    shutil.rmtree(clone / "becomes-a-file")
    (clone / "becomes-a-file").write_text("")
    (clone / "becomes-a-folder").unlink()
    (clone / "becomes-a-folder").mkdir()
    (clone / "becomes-a-folder/file.rs").write_text("")
    (clone / "run").chmod(0o755)
    commit(clone)
    (clone / "not committed.rs").write_text("")
    sync(clone, copy)
    assert tree(copy) == tree(clone)
    assert not (copy / "gone").exists() and (copy / "target").read_text() == "built"
    assert (copy / "same.rs").stat().st_mtime == 1 and (copy / "changed.rs").stat().st_mtime > 1


def test_beyond_its_limit_the_cache_loses_whole_compilations_and_the_oldest_first(tmp_path):
    profile = tmp_path / "debug"
    for age in range(4):
        for name in ("fingerprint/lib", "out/lib.rlib", "out/deep/code.rs", "out/lib.d"):
            file = profile / f"build/crate/{age:016x}" / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(bytes(25))
            os.utime(file, (100 - age, 100 - age))

    def left():
        return sorted(path.relative_to(profile).parts[2][15] for path in profile.glob("build/*/*/*/*"))

    with (profile / ".cargo-build-lock").open("w") as building:
        trim(tmp_path, 400)
        assert len(left()) == 16
        fcntl.flock(building, fcntl.LOCK_EX)
        trim(tmp_path, 300)
        assert len(left()) == 16
    trim(tmp_path, 300)
    assert left() == list("00001111")


def test_a_dependency_in_daily_use_outlasts_what_was_built_after_it(tmp_path):
    hours = {"build/tokio/1": 25, "build/tokio/2": 3, "build/portolan-kv/3": 2, "incremental/blackbox-1abc": 1}
    for name, age in hours.items():
        file = tmp_path / "debug" / name / "lib"
        file.parent.mkdir(parents=True)
        file.write_bytes(bytes(100))
        os.utime(file, (time.time() - age * 3600,) * 2)
    (tmp_path / "debug/.cargo-build-lock").touch()
    trim(tmp_path, 200)
    assert list(tmp_path.rglob("lib")) == [tmp_path / "debug/build/tokio/2/lib"]


def test_the_cache_knows_the_folders_that_cargo_writes(tmp_path):
    (tmp_path / "Cargo.toml").write_text('[package]\nname = "a"\nedition = "2024"\n[lib]\npath = "a.rs"\n')
    (tmp_path / "a.rs").touch()
    build = tmp_path / "cache"
    former = [build / "debug" / name for name in ("deps/liba.rlib", "build/a-0123456789abcdef/output")]
    for file in former:
        file.parent.mkdir(parents=True)
        file.touch()
    folders = {"CARGO_BUILD_BUILD_DIR": str(build), "CARGO_TARGET_DIR": str(tmp_path / "target")}
    subprocess.run(["cargo", "build", "--manifest-path", tmp_path / "Cargo.toml"], env=os.environ | folders, check=True)
    trim(build, 1 << 30)
    assert len(list(build.rglob("*.rlib"))) == 1 and not any(file.exists() for file in former)
    trim(build, 0)
    assert not [file for file in build.glob("debug/*/**/*") if file.is_file()]


def test_a_fingerprint_that_was_read_today_shows_the_next_read_too(tmp_path):
    fingerprint = tmp_path / "debug/build/crate/1/fingerprint/lib"
    fingerprint.parent.mkdir(parents=True)
    (tmp_path / "debug/.cargo-build-lock").touch()
    fingerprint.write_text("fresh")
    # Longer than a tick of the file system's clock.
    time.sleep(0.02)
    fingerprint.read_text()
    before = fingerprint.stat()
    time.sleep(0.02)
    trim(tmp_path, 1 << 30)
    after = fingerprint.stat()
    assert (after.st_atime_ns, after.st_mtime_ns) == (before.st_atime_ns, before.st_mtime_ns)
    # The condition under which `relatime` records a read.
    assert after.st_ctime_ns > after.st_atime_ns
