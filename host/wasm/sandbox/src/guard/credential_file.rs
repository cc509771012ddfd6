//! Rotating credentials that this member reads from a file.
//!
//! The file is read before each call. That is cheap compared with a request, and unlike modification times or file
//! notifications, it misses no change on any file system.

use std::collections::{BTreeMap, HashMap};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use portolan_types::secret_file::SecretFields;
use portolan_types::text::SecretText;
use portolan_types::{Message, message};
use rustix::fs::OFlags;
use secrecy::{ExposeSecret as _, SecretString};

use crate::RotatingCredentials;

/// When the secrets in a credentials file are rotated, this many earlier versions are still masked in the responses
/// that plugins see.
const REPLACED: usize = 8;

/// The maximum size of one credential value, in bytes. Masking it takes a few dozen times as much memory.
const LONGEST_VALUE: usize = 16 << 10;

/// How long a call waits for the credentials file if the file system hangs.
const PATIENCE: Duration = Duration::from_secs(2);

/// How long the values of a credentials file stay cached after the last plugin configuration has stopped using the
/// file.
const KEPT_UNUSED: Duration = Duration::from_secs(3600);

type Values = BTreeMap<String, SecretString>;

/// This member's cache of credentials files. It outlives the plugin configurations (bindings) that use the files. So
/// the last good values survive if a binding is changed while its file is unusable.
pub(crate) struct CredentialFiles {
    dir: Option<PathBuf>,
    /// The cached files, each with the time when it was last requested.
    files: Mutex<HashMap<RotatingCredentials, (Arc<CredentialFile>, Instant)>>,
}

/// One credentials file, with the cached values of the fields that a configured plugin uses.
pub(crate) struct CredentialFile {
    dir: Option<PathBuf>,
    wanted: RotatingCredentials,
    /// Held during a read, so that an older content never replaces a newer one.
    reading: Mutex<()>,
    state: Mutex<FileState>,
}

/// The cached values of a credentials file, and its last read error.
#[derive(Clone, Default)]
pub(crate) struct FileState {
    /// The file's last good values, followed by earlier ones, newest first.
    pub(super) contents: Arc<[Values]>,
    /// Why the last read failed, if it did.
    pub(crate) fault: Option<Message>,
}

impl CredentialFiles {
    pub(super) fn new(dir: Option<PathBuf>) -> Self {
        Self { dir, files: Mutex::default() }
    }

    pub(crate) fn get(&self, wanted: &RotatingCredentials) -> Arc<CredentialFile> {
        let (mut files, now) = (self.files.lock(), Instant::now());
        let (file, asked) = files.entry(wanted.clone()).or_insert_with(|| {
            let file = CredentialFile {
                dir: self.dir.clone(),
                wanted: wanted.clone(),
                reading: Mutex::default(),
                state: Mutex::default(),
            };
            (Arc::new(file), now)
        });
        *asked = now;
        let file = Arc::clone(file);
        files.retain(|_, (file, asked)| Arc::strong_count(file) > 1 || now - *asked < KEPT_UNUSED);
        file
    }
}

impl CredentialFile {
    /// Reads the file unless its values are already cached. Fails if there are still no values.
    pub(crate) fn read_once(&self) -> Result<(), Message> {
        if self.state.lock().contents.is_empty() {
            self.update();
        }
        self.state.lock().usable()
    }

    /// Rereads the file on a blocking thread, with a time limit, and returns its state.
    pub(crate) async fn refresh(self: &Arc<Self>) -> FileState {
        let file = Arc::clone(self);
        let reading = tokio::task::spawn_blocking(move || file.update());
        if tokio::time::timeout(PATIENCE, reading).await.is_err() {
            self.note(Err(io::ErrorKind::TimedOut.into()));
        }
        self.state.lock().clone()
    }

    fn update(&self) {
        match self.reading.try_lock_for(PATIENCE) {
            // Retry once: Kubernetes removes a symlink's old target just after it switches the link.
            Some(_reading) => self.note(self.read().or_else(|_| self.read())),
            None => self.note(Err(io::ErrorKind::TimedOut.into())),
        }
    }

    fn read(&self) -> io::Result<Values> {
        let unset = || {
            io::Error::other(message!(
                "plugin-option-sandbox-credentials-dir-not",
                "the option sandbox.credentials_dir is not set"
            ))
        };
        let file = open_below(self.dir.as_deref().ok_or_else(unset)?, &self.wanted.file)?;
        let fields = SecretFields::parse(&SecretText::read_from(file)?)?;
        let value = |(name, field): (&String, &String)| match fields.get(field)? {
            long if long.len() > LONGEST_VALUE => Err(io::Error::other(message!(
                "plugin-field-more-than-bytes",
                "its field {field:?} has more than {LONGEST_VALUE} bytes"
            ))),
            value => Ok((name.clone(), value.into())),
        };
        self.wanted.fields.iter().map(value).collect()
    }

    fn note(&self, read: io::Result<Values>) {
        let (mut state, file) = (self.state.lock(), &self.wanted.file);
        let values = match read {
            Ok(values) => values,
            Err(error) => {
                let fault =
                    Some(message!("plugin-cannot-use-file", "cannot use the file {file}: {error}"));
                if state.fault != fault {
                    tracing::warn!(file, %error, "file of credentials is unusable");
                }
                state.fault = fault;
                return;
            }
        };
        let is_new = state.contents.first().is_none_or(|it| !same(it, &values));
        if state.fault.take().is_some() || is_new {
            tracing::info!(file, "file of credentials read");
        }
        if is_new {
            let before = state.contents.iter().take(REPLACED).cloned();
            state.contents = [values].into_iter().chain(before).collect();
        }
    }
}

impl FileState {
    /// Fails with the last read error if the file has never been read successfully.
    pub(super) fn usable(&self) -> Result<(), Message> {
        match self.contents.is_empty() {
            true => Err(self.fault.clone().unwrap_or_default()),
            false => Ok(()),
        }
    }
}

fn same(one: &Values, other: &Values) -> bool {
    let mut pairs = one.values().zip(other.values());
    pairs.all(|(one, other)| one.expose_secret() == other.expose_secret())
}

/// Opens a regular file that is below `dir` once all links are followed.
fn open_below(dir: &Path, name: &str) -> io::Result<File> {
    let dir = dir.canonicalize()?;
    let path = dir.join(name).canonicalize()?;
    if !path.starts_with(&dir) {
        return Err(io::Error::other(message!(
            "plugin-leads-out-sandbox-credentials-dir",
            "it leads out of sandbox.credentials_dir"
        )));
    }
    // Open without blocking, because opening a named pipe would wait for a writer.
    let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed();
    let file = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
    match file.metadata()?.is_file() {
        true => Ok(file),
        false => {
            Err(io::Error::other(message!("plugin-not-regular-file", "it is not a regular file")))
        }
    }
}
