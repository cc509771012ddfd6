//! A small disk for one member. It can fill up and lose its power.

use std::env;
use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::{NamedTempFile, TempDir, TempPath};

use crate::wait::eventually;

/// Where images are kept: in memory, if the system has such a place.
const IN_MEMORY: &str = "/dev/shm";

/// `EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`: from now on nothing reaches the device, not even
/// the last entries of the journal. Python makes the call, since an ioctl from Rust needs unsafe code.
const SHUT_DOWN: &str = "import fcntl, os, struct, sys; \
     fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack('I', 2))";

/// An ext4 file system on a loop device. Dropping it unmounts and removes it.
#[derive(Debug)]
pub struct Disk {
    image: TempPath,
    place: TempDir,
}

impl Disk {
    /// Makes and mounts a disk of this size.
    ///
    /// # Errors
    /// The system's reason where mounting is not allowed.
    pub fn new(bytes: u64) -> Result<Self, String> {
        let in_memory = Path::new(IN_MEMORY);
        let image = if in_memory.is_dir() {
            NamedTempFile::new_in(in_memory)
        } else {
            NamedTempFile::new()
        };
        let image = image.expect("create a disk's image");
        image.as_file().set_len(bytes).expect("size the image");
        let disk = Self {
            image: image.into_temp_path(),
            place: TempDir::new().expect("create a place to mount at"),
        };
        // No blocks are reserved for root, because root fills the disk.
        let image = disk.image.to_string_lossy();
        run("mkfs.ext4", &["-q", "-F", "-m", "0", &image])?;
        disk.mount()?;
        Ok(disk)
    }

    /// The same for a test that can go on without it: `None` where mounting is not allowed.
    ///
    /// # Panics
    /// Instead of `None`, under `PORTOLAN_TESTS_STRICT`.
    pub fn where_allowed(bytes: u64) -> Option<Self> {
        let is_strict = env::var_os("PORTOLAN_TESTS_STRICT").is_some_and(|it| !it.is_empty());
        match Self::new(bytes) {
            Ok(disk) => Some(disk),
            Err(reason) if is_strict => panic!("cannot make a disk that fails: {reason}"),
            Err(reason) => {
                eprintln!("SKIPPED: faults of disks, since none can be made: {reason}");
                None
            }
        }
    }

    /// Where its files are.
    pub fn path(&self) -> &Path {
        self.place.path()
    }

    /// Writes everything to the device.
    pub fn sync(&self) {
        let place = self.place.path().to_string_lossy();
        run("sync", &["-f", &place]).expect("sync the disk");
    }

    /// Loses all that was written and not fsynced. The process that uses the disk must be dead by now.
    pub async fn cut_power(&self) {
        let place = self.place.path().to_string_lossy();
        run("python3", &["-c", SHUT_DOWN, &place]).expect("shut the file system down");
        eventually("the dead disk is released", async || run("umount", &[&place])).await;
        self.replace_image();
        self.mount().expect("mount the disk again");
    }

    /// Puts a copy in the place of the image, so that the next mount reads it anew.
    ///
    /// A mount namespace that any process has made meanwhile has a copy of the mount, which keeps the dead file
    /// system and its loop device alive. For the same file, `mount` would take that device, and so that file system.
    fn replace_image(&self) {
        let image: &Path = &self.image;
        let directory = image.parent().expect("the image's directory");
        let copy = NamedTempFile::new_in(directory).expect("create a disk's image");
        let [from, to] = [image, copy.path()].map(Path::to_string_lossy);
        run("cp", &["--sparse=always", &from, &to]).expect("copy the image");
        copy.persist(image).expect("replace the image");
    }

    /// Fills the disk.
    pub fn fill(&self) {
        let mut ballast = File::options()
            .append(true)
            .create(true)
            .open(self.ballast())
            .expect("create the ballast");
        for block in [1 << 20, 4096, 1] {
            let zeros = vec![0; block];
            loop {
                match ballast.write(&zeros) {
                    Ok(_) => {}
                    Err(error) if error.kind() == ErrorKind::StorageFull => break,
                    Err(error) => panic!("cannot fill the disk: {error}"),
                }
            }
        }
    }

    /// Fills the disk, and also takes the space that the members on it have in reserve.
    pub fn exhaust(&self) {
        self.fill();
        // It also fails if a member renames another file meanwhile.
        let _ =
            run("find", &[&self.path().to_string_lossy(), "-name", "portolan.reserve", "-delete"]);
        self.sync();
        self.fill();
    }

    /// Frees the space that [`Self::fill`] took.
    pub fn make_room(&self) {
        fs::remove_file(self.ballast()).expect("remove the ballast");
    }

    fn ballast(&self) -> PathBuf {
        self.place.path().join("ballast")
    }

    fn mount(&self) -> Result<(), String> {
        let (image, place) = (&*self.image, self.place.path());
        let [image, place] = [image, place].map(Path::to_string_lossy);
        run("mount", &["-o", "loop", &image, &place])
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Lazily: a process that dies at this moment may still hold a file.
        let place = self.place.path().to_string_lossy();
        let _ = run("umount", &["-l", &place]);
    }
}

fn run(program: &str, arguments: &[&str]) -> Result<(), String> {
    let output = Command::new(program)
        .args(arguments)
        .output()
        .map_err(|error| format!("cannot run {program}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(format!("{program}: {said}"))
}
