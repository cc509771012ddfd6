//! The certificates of the listener: the operator's if there are any, otherwise the group's.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use portolan_consensus::Tls;
use portolan_tls::{
    CertificateInfo, OperatorPem, PemSet, TlsError, TlsFiles, for_clients, is_between_members,
};
use rustls::ServerConfig;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio_util::sync::CancellationToken;

/// How often the operator's files are compared with those in use.
const INTERVAL: Duration = Duration::from_secs(5);

/// The certificates of the listener.
pub struct Certificates {
    group: Tls,
    files: TlsFiles,
    loaded: RwLock<LoadedConfig>,
}

/// What the last readable files made.
struct LoadedConfig {
    pem: OperatorPem,
    config: Arc<ServerConfig>,
}

impl Certificates {
    /// Reads the operator's files, if there are any.
    ///
    /// # Errors
    /// The option and the file that is missing or damaged.
    pub fn open(group: Tls, files: TlsFiles) -> Result<Self, TlsError> {
        let pem = files.read()?;
        let config = configure(&group, &pem.clients)?;
        group.use_operators(pem.members.parse()?)?;
        Ok(Self { group, files, loaded: RwLock::new(LoadedConfig { pem, config }) })
    }

    /// The operator's certificate that clients see now. The group renews its own.
    pub fn of_operator(&self) -> Option<CertificateInfo> {
        CertificateInfo::of(self.loaded.read().pem.clients.parse().ok()?.identity?.certificate())
            .ok()
    }

    /// For clients of the API.
    pub(super) fn for_clients(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.loaded.read().config)
    }

    /// For members of the group; none until the group has certified this one.
    pub(super) fn for_members(&self) -> Option<Arc<ServerConfig>> {
        self.group.for_members()
    }

    /// Takes up the operator's files when they change, until `stop`. Damaged files leave the old ones in use.
    pub async fn follow(self: Arc<Self>, stop: CancellationToken) {
        if self.files == TlsFiles::default() {
            return;
        }
        let mut logged = String::new();
        loop {
            tokio::select! {
                () = tokio::time::sleep(INTERVAL) => {}
                () = stop.cancelled() => return,
            }
            match self.reload() {
                Ok(true) => tracing::info!("using the operator's new certificates"),
                Ok(false) => {}
                Err(error) if error.to_string() == logged => continue,
                Err(error) => {
                    tracing::error!(%error, "the old certificates stay in use");
                    logged = error.to_string();
                    continue;
                }
            }
            logged.clear();
        }
    }

    /// Returns whether the files have changed.
    fn reload(&self) -> Result<bool, TlsError> {
        let pem = self.files.read()?;
        let mut loaded = self.loaded.write();
        if pem == loaded.pem {
            return Ok(false);
        }
        // Damaged files for clients do not hold back those for members, nor the other way round.
        let clients = loaded.set_clients(&self.group, pem.clients);
        let members = loaded.set_members(&self.group, pem.members);
        clients.and(members).map(|()| true)
    }
}

impl LoadedConfig {
    fn set_clients(&mut self, group: &Tls, pem: PemSet) -> Result<(), TlsError> {
        if pem != self.pem.clients {
            self.config = configure(group, &pem)?;
            self.pem.clients = pem;
        }
        Ok(())
    }

    fn set_members(&mut self, group: &Tls, pem: PemSet) -> Result<(), TlsError> {
        if pem != self.pem.members {
            group.use_operators(pem.parse()?)?;
            self.pem.members = pem;
        }
        Ok(())
    }
}

fn configure(group: &Tls, pem: &PemSet) -> Result<Arc<ServerConfig>, TlsError> {
    let set = pem.parse()?;
    let operator = set.identity.map(|it| it.certified()).transpose()?;
    let group = group.clone();
    let config = for_clients(Arc::new(SniResolver { group, operator }), &set.authorities)?;
    Ok(Arc::new(config))
}

/// Chooses the certificate by the name that a client asks for.
#[derive(Debug)]
struct SniResolver {
    group: Tls,
    operator: Option<Arc<CertifiedKey>>,
}

impl ResolvesServerCert for SniResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        // Who joins the group, or adds this standby, knows the group's certificates and no others.
        let by_member = hello.server_name().is_some_and(is_between_members);
        match &self.operator {
            Some(operator) if !by_member => Some(Arc::clone(operator)),
            _ => self.group.certified(),
        }
    }
}

#[cfg(test)]
mod tests {
    use portolan_tls::Identity;

    use super::*;

    #[test]
    fn broken_files_leave_the_old_certificate_in_use() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let files = TlsFiles {
            certificate: Some(path("chain.pem")),
            key: Some(path("key.pem")),
            ..TlsFiles::default()
        };
        assert!(Certificates::open(Tls::default(), files.clone()).is_err());
        let write = |identity: &Identity| {
            std::fs::write(path("chain.pem"), identity.chain_pem()).unwrap();
            std::fs::write(path("key.pem"), identity.key_pem().as_bytes()).unwrap();
        };
        write(&Identity::self_signed("a", &[]).unwrap());
        let certificates = Certificates::open(Tls::default(), files).unwrap();
        let first = certificates.for_clients();
        assert!(!certificates.reload().unwrap());

        std::fs::write(path("key.pem"), "no key").unwrap();
        certificates.reload().unwrap_err();
        assert!(Arc::ptr_eq(&first, &certificates.for_clients()));
        write(&Identity::self_signed("a", &[]).unwrap());
        assert!(certificates.reload().unwrap());
        assert!(!Arc::ptr_eq(&first, &certificates.for_clients()));
    }
}
