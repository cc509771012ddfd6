//! TLS to the nodes of a cluster: which certificates Portolan trusts, and how it identifies itself.

mod verifier;

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_tls::{CertificateInfo, KeyFault, public_verifier, read_certificates, read_key};
use portolan_types::{Message, ToMessage, message};
use rustls::client::Resumption;

use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use zeroize::Zeroizing;

use self::verifier::NodeVerifier;
use crate::names::NodeAddr;

/// The maximum length of a PEM text, in bytes.
const MAX_PEM: usize = 64 << 10;
/// How long a node's certificate is cached. It is then fetched again, because an open connection does not show that the
/// certificate was replaced.
const CERTIFICATE_AGE: Duration = Duration::from_secs(30);

/// How to connect to nodes that use TLS. Each PEM text may have at most 64 KiB.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TlsSettings {
    /// The CA certificates against which the nodes' certificates are verified, in PEM. If left out, the operating
    /// system's are used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The name that the certificates of all nodes must have. If left out, each node's host is expected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Portolan's client certificate and its chain, in PEM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// The private key of the client certificate, in PEM, without a passphrase.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub key: Option<Zeroizing<String>>,
}

/// Why [`TlsSettings`] cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("{field}: {reason}")]
pub struct InvalidTls {
    /// The field that is wrong.
    pub field: &'static str,
    /// What is wrong with the field. It never quotes PEM text.
    pub reason: Message,
}

fn invalid(field: &'static str, reason: impl ToMessage) -> InvalidTls {
    InvalidTls { field, reason: reason.to_message() }
}

/// Validated [`TlsSettings`] that are ready for connections. A value equals only its clones, so new settings get new
/// connections.
#[derive(Clone)]
pub struct NodeTls(Arc<Prepared>);

struct Prepared {
    connector: TlsConnector,
    server_name: Option<ServerName<'static>>,
    authorities: Vec<CertificateInfo>,
    chain: Vec<CertificateInfo>,
    /// The certificate of each node, and the time of the handshake that showed it.
    presented: Mutex<HashMap<NodeAddr, (Instant, CertificateInfo)>>,
}

impl PartialEq for NodeTls {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for NodeTls {}

impl NodeTls {
    /// Validates TLS settings and prepares them for connections.
    pub fn new(settings: &TlsSettings) -> Result<Self, InvalidTls> {
        let (roots, authorities) = certificates("ca", settings.ca.as_deref())?;
        let (own, chain) = certificates("certificate", settings.certificate.as_deref())?;
        let server_name = settings.server_name.clone().map(ServerName::try_from).transpose();
        let server_name = server_name.map_err(|_| {
            invalid(
                "server_name",
                message!(
                    "node-neither-host-name-nor-ip",
                    "it is neither a host name nor an IP address"
                ),
            )
        })?;
        let verifier = match roots.is_empty() {
            true => {
                public_verifier(None).map_err(|error| invalid("ca", Message::verbatim(error)))?
            }
            false => Arc::new(
                NodeVerifier::new(roots)
                    .map_err(|error| invalid("ca", Message::verbatim(error)))?,
            ),
        };
        let builder = builder().map_err(|error| invalid("ca", Message::verbatim(error)))?;
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        let mut config = match (&settings.key, own.is_empty()) {
            (None, true) => builder.with_no_client_auth(),
            (None, false) => {
                return Err(invalid(
                    "key",
                    message!(
                        "node-client-certificate-needs-private-key",
                        "a client certificate needs its private key"
                    ),
                ));
            }
            (Some(_), true) => {
                return Err(invalid(
                    "certificate",
                    message!(
                        "node-private-key-needs-client-certificate",
                        "a private key needs its client certificate"
                    ),
                ));
            }
            (Some(key), false) => builder.with_client_auth_cert(own, private_key(key)?).map_err(
                |error| match error {
                    rustls::Error::InconsistentKeys(_) => invalid(
                        "key",
                        message!(
                            "node-not-key-client-certificate",
                            "it is not the key of the client certificate"
                        ),
                    ),
                    rustls::Error::InvalidCertificate(_) => invalid("certificate", explain(&error)),
                    error => invalid("key", Message::verbatim(error)),
                },
            )?,
        };
        // Disable resumption, because a resumed session shows the certificate of its first handshake and not the
        // current one.
        config.resumption = Resumption::disabled();
        Ok(Self(Arc::new(Prepared {
            connector: Arc::new(config).into(),
            server_name,
            authorities,
            chain,
            presented: Mutex::default(),
        })))
    }

    /// The name that all nodes' certificates must have.
    pub fn server_name(&self) -> Option<String> {
        Some(self.0.server_name.as_ref()?.to_str().into_owned())
    }

    /// The configured CA certificates; empty if the operating system's are used.
    pub fn authorities(&self) -> &[CertificateInfo] {
        &self.0.authorities
    }

    /// The client certificate and its chain.
    pub fn chain(&self) -> &[CertificateInfo] {
        &self.0.chain
    }

    /// The certificate of a node; its last good one if a handshake fails or takes longer than `patience`.
    pub async fn certificate_of(
        &self,
        addr: &NodeAddr,
        patience: Duration,
    ) -> Option<CertificateInfo> {
        let known = || self.0.presented.lock().get(addr).cloned();
        if known().is_none_or(|(at, _)| at.elapsed() > CERTIFICATE_AGE) {
            let _ = timeout(patience, self.connect(addr)).await;
        }
        known().map(|(_, certificate)| certificate)
    }

    pub(crate) async fn connect(&self, addr: &NodeAddr) -> io::Result<TlsStream<TcpStream>> {
        let stream = handshake(&self.0.connector, self.0.server_name.clone(), addr).await?;
        let first = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        if let Some(Ok(certificate)) = first.map(|der| CertificateInfo::of(der)) {
            self.0.presented.lock().insert(addr.clone(), (Instant::now(), certificate));
        }
        Ok(stream)
    }
}

fn builder() -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, rustls::Error> {
    portolan_tls::client_builder().with_safe_default_protocol_versions()
}

async fn handshake(
    connector: &TlsConnector,
    name: Option<ServerName<'static>>,
    addr: &NodeAddr,
) -> io::Result<TlsStream<TcpStream>> {
    let name =
        name.map_or_else(|| addr.host().to_owned().try_into(), Ok).map_err(io::Error::other)?;
    let stream = TcpStream::connect((addr.host(), addr.port())).await?;
    stream.set_nodelay(true)?;
    // The handshake's future is boxed, because its state would make every request to a node some kilobytes larger.
    Box::pin(connector.connect(name, stream)).await
}

/// Whether the server at an address answers a TLS handshake. No certificate is trusted, so the handshake never
/// completes.
pub(crate) async fn speaks_tls(addr: &NodeAddr) -> bool {
    let Ok(builder) = builder() else {
        return false;
    };
    let config = builder.with_root_certificates(RootCertStore::empty()).with_no_client_auth();
    let error = handshake(&Arc::new(config).into(), None, addr).await.err();
    matches!(
        error.as_ref().and_then(protocol_error),
        Some(rustls::Error::InvalidCertificate(_) | rustls::Error::AlertReceived(_))
    )
}

/// The TLS error inside an I/O error, if there is one.
pub(crate) fn protocol_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

/// Describes a TLS error together with its remedy.
pub(crate) fn explain(error: &rustls::Error) -> Message {
    use rustls::AlertDescription as Alert;
    use rustls::CertificateError::{
        BadSignature, NotValidForName, NotValidForNameContext, UnknownIssuer,
    };
    use rustls::Error::{AlertReceived, InvalidCertificate};
    match error {
        InvalidCertificate(UnknownIssuer | BadSignature) => message!(
            "node-certificate-unknown-authority",
            "its certificate is from an unknown authority: give that authority as `tls.ca`"
        ),
        InvalidCertificate(NotValidForName | NotValidForNameContext { .. }) => message!(
            "node-give-name-certificate-tls-server",
            "{error}: give the name in its certificate as `tls.server_name`"
        ),
        // Match on the text, because the verifier's error type is not exported.
        InvalidCertificate(_) if error.to_string().contains("UnsupportedCertVersion") => {
            message!(
                "node-certificate-x-version-issue-again",
                "the certificate is of X.509 version 1: issue it again with an extension, such as subjectAltName"
            )
        }
        AlertReceived(Alert::CertificateRequired) => message!(
            "node-asks-client-certificate",
            "it asks for a client certificate: give `tls.certificate` and `tls.key`"
        ),
        AlertReceived(
            Alert::UnknownCA
            | Alert::BadCertificate
            | Alert::CertificateExpired
            | Alert::UnsupportedCertificate
            | Alert::DecryptError,
        ) => {
            message!(
                "node-refuses-client-certificate",
                "it refuses the client certificate: {error}"
            )
        }
        _ => Message::verbatim(error),
    }
}

/// Cleans up PEM text by removing the byte order marks and indentation that editors and YAML add.
fn tidy(field: &'static str, text: &str) -> Result<Zeroizing<String>, InvalidTls> {
    if text.len() > MAX_PEM {
        return Err(invalid(
            field,
            message!(
                "node-it-has-bytes-and-limit",
                "it has {count} bytes, and the limit is {MAX_PEM}",
                count = text.len()
            ),
        ));
    }
    let lines = text.split(['\r', '\n']).map(|line| line.trim_start_matches('\u{feff}').trim());
    Ok(Zeroizing::new(lines.collect::<Vec<_>>().join("\n")))
}

fn certificates(
    field: &'static str,
    text: Option<&str>,
) -> Result<(Vec<CertificateDer<'static>>, Vec<CertificateInfo>), InvalidTls> {
    let Some(text) = text else {
        return Ok(Default::default());
    };
    let all = read_certificates(tidy(field, text)?.as_bytes()).map_err(|_| {
        invalid(
            field,
            message!("node-no-whole-certificate-pem-begin", "it has no whole certificate in PEM, from -----BEGIN CERTIFICATE----- to its END line"),
        )
    })?;
    let infos: Result<_, _> = all.iter().map(|der| CertificateInfo::of(der)).collect();
    Ok((all, infos.map_err(|error| invalid(field, Message::verbatim(error)))?))
}

fn private_key(text: &str) -> Result<PrivateKeyDer<'static>, InvalidTls> {
    read_key(tidy("key", text)?.as_bytes()).map_err(|fault| {
        let reason = match fault {
            KeyFault::Encrypted => {
                message!(
                    "node-passphrase-remove",
                    "it has a passphrase: remove that with `openssl pkey`"
                )
            }
            KeyFault::Missing => {
                message!("node-no-whole-private-key-pem", "it has no whole private key in PEM")
            }
        };
        invalid("key", reason)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings() -> TlsSettings {
        let made = rcgen::generate_simple_self_signed(["db.test".to_owned()]).unwrap();
        TlsSettings {
            ca: Some(made.cert.pem()),
            server_name: None,
            certificate: Some(made.cert.pem()),
            key: Some(made.signing_key.serialize_pem().into()),
        }
    }

    #[test]
    fn pem_is_read_with_a_byte_order_mark_and_indentation() {
        let mut saved = settings();
        saved.ca = saved.ca.map(|it| {
            format!("\u{feff}{}", it.replace('\n', " \r\n  "))
                .repeat(2)
                .replace("  \u{feff}", "\u{feff}")
        });
        assert_eq!(NodeTls::new(&saved).unwrap().authorities().len(), 2);
    }

    #[test]
    fn an_error_names_its_field_and_quotes_no_key() {
        let refusal = |settings| NodeTls::new(&settings).err().unwrap().to_string();
        let key = settings().key;
        let one_line = key.as_ref().map(|it| it.replace('\n', ""));
        assert_eq!(
            refusal(TlsSettings { key, ..settings() }),
            "key: it is not the key of the client certificate"
        );
        assert_eq!(
            refusal(TlsSettings { key: one_line.map(Into::into), ..settings() }),
            "key: it has no whole private key in PEM"
        );
        assert!(refusal(TlsSettings { key: None, ..settings() }).starts_with("key: "));
        let ca = Some("a".repeat(MAX_PEM + 1));
        assert!(refusal(TlsSettings { ca, ..settings() }).contains("the limit is 65536"));
    }
}
