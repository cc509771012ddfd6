//! Provides the credentials for each plugin call.

use std::sync::Arc;

use parking_lot::Mutex;
use portolan_credentials::{CredentialAsk, Credentials};
use portolan_types::Message;

use super::credential_file::{CredentialFile, CredentialFiles, FileState};
use crate::Grants;

/// The credentials of one binding (a plugin configured for one account). A plugin call keeps the credentials that it
/// began with even if they rotate, so that it never signs with one access key and sends the session token of another.
pub(super) struct CredentialSource {
    asks: Vec<CredentialAsk>,
    grants: Arc<Grants>,
    file: Option<Arc<CredentialFile>>,
    /// The latest credentials, and the state of the file that they were built from.
    latest: Mutex<(FileState, Arc<Credentials>)>,
}

impl CredentialSource {
    pub(super) fn new(
        asks: &[CredentialAsk],
        grants: Arc<Grants>,
        files: &CredentialFiles,
    ) -> Self {
        let stored = Credentials::new(asks.to_vec(), grants.credentials.clone());
        let rotating = grants.access.rotating_credentials.as_ref();
        Self {
            asks: asks.to_vec(),
            file: rotating.map(|it| files.get(it)),
            grants,
            latest: Mutex::new((FileState::default(), Arc::new(stored))),
        }
    }

    /// The credentials for a call that begins now. Fails if their file has never been read successfully.
    pub(super) async fn current(&self) -> Result<Arc<Credentials>, Message> {
        let Some(file) = &self.file else {
            return Ok(Arc::clone(&self.latest.lock().1));
        };
        let state = file.refresh().await;
        state.usable()?;
        let mut latest = self.latest.lock();
        if !Arc::ptr_eq(&latest.0.contents, &state.contents) {
            let credentials = Arc::new(self.with(&state));
            *latest = (state, credentials);
        }
        Ok(Arc::clone(&latest.1))
    }

    /// Builds the credentials from the stored values and the file's values. Tokens that the service issued for earlier
    /// values are dropped.
    fn with(&self, state: &FileState) -> Credentials {
        let mut given = self.grants.credentials.clone();
        for (age, values) in state.contents.iter().enumerate() {
            // Keep replaced credentials so that they are still masked in responses. They are stored under names with a
            // space, which no manifest can declare, so a plugin cannot use them.
            let key = |name: &String| match age {
                0 => name.clone(),
                _ => format!("{name} {age}"),
            };
            given.extend(values.iter().map(|(name, it)| (key(name), it.clone())));
        }
        Credentials::new(self.asks.clone(), given)
    }
}
