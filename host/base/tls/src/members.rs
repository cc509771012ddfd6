//! The configurations for connections between members.

use std::fmt;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::pki_types::CertificateDer;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::{Identity, TlsError, provider};

/// The ALPN name of the connection between members. It identifies only the framing; the protocol version is negotiated
/// inside the frames.
pub const MEMBER_ALPN: &[u8] = b"portolan-peer/2";

/// Mutual TLS between members: both sides present a certificate of a trusted authority, or the handshake fails before a
/// byte of the protocol is read.
pub struct MemberTls {
    /// The configuration for connections from other members.
    pub server: Arc<ServerConfig>,
    /// The configuration for connections to other members.
    pub client: Arc<ClientConfig>,
    verifier: Arc<dyn ClientCertVerifier>,
}

impl MemberTls {
    /// Presents `identity`, and trusts the members that these authorities have certified.
    ///
    /// # Errors
    /// When there is no authority, or a certificate is damaged.
    pub fn new(
        identity: &Identity,
        authorities: &[CertificateDer<'static>],
    ) -> Result<Self, TlsError> {
        let provider = provider();
        let roots = Arc::new(trust(authorities)?);
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider))
                .build()
                .map_err(TlsError::setup)?;
        let own = identity.certified()?;

        let mut server = crate::time::server_builder()
            .with_protocol_versions(&[&TLS13])
            .map_err(TlsError::setup)?
            .with_client_cert_verifier(Arc::clone(&verifier))
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(&own))));
        server.alpn_protocols = vec![MEMBER_ALPN.to_vec()];
        // Disable session resumption: a resumed session presents no certificate, so a member whose certificate has
        // expired would be accepted.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;

        let mut client = crate::client_builder()
            .with_protocol_versions(&[&TLS13])
            .map_err(TlsError::setup)?
            .with_root_certificates(roots)
            .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
        client.alpn_protocols = vec![MEMBER_ALPN.to_vec()];
        client.resumption = Resumption::disabled();

        Ok(Self { server: Arc::new(server), client: Arc::new(client), verifier })
    }

    /// Whether a caller that presented this chain would be accepted now.
    pub fn accepts(&self, chain: &[CertificateDer<'_>]) -> bool {
        let chain = chain.split_first();
        chain.is_some_and(|(own, above)| self.verify(own, above).is_ok())
    }

    /// Verifies a caller's certificate with its intermediate certificates.
    pub(crate) fn verify(
        &self,
        own: &CertificateDer<'_>,
        above: &[CertificateDer<'_>],
    ) -> Result<(), rustls::Error> {
        let now = crate::now();
        self.verifier.verify_client_cert(own, above, now).map(drop)
    }
}

impl fmt::Debug for MemberTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MemberTls")
    }
}

/// Builds a root store that trusts these authorities.
pub(crate) fn trust(authorities: &[CertificateDer<'_>]) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority.clone()).map_err(TlsError::certificate)?;
    }
    Ok(roots)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::testing::shake;
    use crate::{Authority, MemberName};

    const GROUP: &str = "00112233445566778899aabbccddeeff";

    fn names(id: u64) -> Vec<String> {
        let member = MemberName { id, group: GROUP.to_owned() };
        vec![member.to_string(), crate::group_name(GROUP)]
    }

    /// Member `id`, certified by `issuer`, that trusts `trusted`.
    fn member(id: u64, issuer: &Authority, trusted: &[&Authority]) -> MemberTls {
        let identity = issuer.issue("member", &names(id)).unwrap();
        let trusted: Vec<_> = trusted.iter().map(|it| it.certificate().clone()).collect();
        MemberTls::new(&identity, &trusted).unwrap()
    }

    /// Performs a handshake with member `id`. Returns the client's name as the server sees it, or the error of the side
    /// that refused.
    fn dial(client: &MemberTls, id: u64, server: &MemberTls) -> Result<Option<MemberName>, String> {
        let name = MemberName::expected(Some(id), GROUP).unwrap();
        let (client, server) = (Arc::clone(&client.client), Arc::clone(&server.server));
        let accepted = shake(client, name, server).map_err(|error| error.to_string())?;
        let chain = accepted.peer_certificates().unwrap();
        Ok(MemberName::of(&chain[0]))
    }

    #[test]
    fn members_of_one_group_know_one_another_by_id() {
        let authority = Authority::found("one").unwrap();
        let [one, two] = [1, 2].map(|id| member(id, &authority, &[&authority]));
        let caller = dial(&one, 2, &two).unwrap().unwrap();
        assert_eq!((caller.id, caller.group.as_str()), (1, GROUP));
        // The client expects member 3, but member 2 answers.
        assert!(dial(&one, 3, &two).unwrap_err().contains("not valid for name"));
    }

    #[test]
    fn a_foreign_expired_or_missing_certificate_is_refused() {
        let (ours, theirs) = (Authority::found("a").unwrap(), Authority::found("a").unwrap());
        let server = member(1, &ours, &[&ours]);
        // This caller trusts our authority, but presents a certificate of another authority with the same name.
        let foreign = member(2, &theirs, &[&ours]);
        assert!(dial(&foreign, 1, &server).is_err());

        let an_hour_ago = portolan_types::group_clock::now() - Duration::from_secs(3_600);
        let expired = ours.issue_until("member", &names(2), an_hour_ago).unwrap();
        let expired = MemberTls::new(&expired, &[ours.certificate().clone()]).unwrap();
        let error = dial(&expired, 1, &server).unwrap_err();
        assert!(error.contains("expired"), "{error}");

        let mut nobody = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .unwrap()
            .with_root_certificates(trust(&[ours.certificate().clone()]).unwrap())
            .with_no_client_auth();
        nobody.alpn_protocols = vec![MEMBER_ALPN.to_vec()];
        let name = MemberName::expected(Some(1), GROUP).unwrap();
        let error = shake(Arc::new(nobody), name, Arc::clone(&server.server)).unwrap_err();
        assert_eq!(error, rustls::Error::NoCertificatesPresented);
    }

    #[test]
    fn a_certificate_is_refused_once_its_authority_is_dropped() {
        let (old, new) = (Authority::found("old").unwrap(), Authority::found("new").unwrap());
        let identity = old.issue("member", &names(2)).unwrap();
        let chain = [identity.certificate().clone(), old.certificate().clone()];
        let rotating = member(1, &new, &[&old, &new]);
        let rotated = member(1, &new, &[&new]);
        assert!(rotating.accepts(&chain) && !rotated.accepts(&chain));
        assert!(!rotated.accepts(&[]));
    }
}
