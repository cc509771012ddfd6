//! The listener's TLS certificates: those that the operator has configured, or else those issued by the group's own
//! certificate authority.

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

/// How often the operator's certificate files are checked for changes.
const INTERVAL: Duration = Duration::from_secs(5);

/// The listener's TLS configurations for clients and for members.
pub struct Certificates {
    group: Tls,
    files: TlsFiles,
    loaded: RwLock<LoadedConfig>,
}

/// The last valid contents of the operator's certificate files, and the TLS configuration built from them.
struct LoadedConfig {
    pem: OperatorPem,
    config: Arc<ServerConfig>,
}

impl Certificates {
    /// Loads the certificates, including the operator's files if any are configured.
    ///
    /// # Errors
    /// If a TLS file is missing or damaged. The error names the option and the file.
    pub fn open(group: Tls, files: TlsFiles) -> Result<Self, TlsError> {
        let pem = files.read()?;
        let config = configure(&group, &pem.clients)?;
        group.use_operators(pem.members.parse()?)?;
        Ok(Self { group, files, loaded: RwLock::new(LoadedConfig { pem, config }) })
    }

    /// The operator's certificate that clients are currently shown, if there is one. Unlike the group's own, it is not
    /// renewed automatically.
    pub fn of_operator(&self) -> Option<CertificateInfo> {
        CertificateInfo::of(self.loaded.read().pem.clients.parse().ok()?.identity?.certificate())
            .ok()
    }

    /// The TLS configuration for clients of the API.
    pub(super) fn for_clients(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.loaded.read().config)
    }

    /// The TLS configuration for other members. `None` until the group has issued this member a certificate.
    pub(super) fn for_members(&self) -> Option<Arc<ServerConfig>> {
        self.group.for_members()
    }

    /// Reloads the operator's certificate files when they change, until `stop` is cancelled. If the new files are
    /// invalid, the old certificates stay in use.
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

    /// Reloads the operator's certificate files, and returns whether they have changed.
    fn reload(&self) -> Result<bool, TlsError> {
        let pem = self.files.read()?;
        let mut loaded = self.loaded.write();
        if pem == loaded.pem {
            return Ok(false);
        }
        // Update the certificates for clients and for members independently, so that invalid files for one do not block
        // new files for the other.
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
        // Present the group's certificate, not the operator's, to a member that is joining or a group that is adding
        // this daemon. Those callers trust only the group's own certificate authority.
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
