//! One SMTP session. If the server refuses one recipient, the others still get the e-mail.

use std::net::SocketAddr;
use std::time::Duration;

use lettre::Address;
use lettre::transport::smtp::Error;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, TlsParameters};
use lettre::transport::smtp::commands::{Data, Mail, Rcpt};
use lettre::transport::smtp::extension::{ClientId, Extension, MailBodyParameter, MailParameter};
use portolan_types::{Joined as _, Message, message};
use tokio::time::timeout;

use crate::answer::Rejection::{self, Permanent, Transient};

/// How long to wait for the session to close. By then the server has accepted the e-mail.
const FAREWELL: Duration = Duration::from_millis(500);

/// When a connection to the mail server starts to use TLS: at once, or through STARTTLS.
#[derive(PartialEq, Eq)]
pub(super) enum Encryption {
    AtOnce,
    Required,
    IfOffered,
}

/// An e-mail, with the TLS settings and the login for sending it.
pub(super) struct Session {
    pub(super) tls: TlsParameters,
    pub(super) encryption: Encryption,
    pub(super) login: Option<Credentials>,
    pub(super) sender: Address,
    pub(super) letter: lettre::Message,
}

impl From<Error> for Rejection {
    fn from(error: Error) -> Self {
        let reason = Message::verbatim(&error);
        if error.is_permanent() || error.is_client() {
            Permanent(reason)
        } else {
            Transient(reason)
        }
    }
}

impl Session {
    /// Sends the e-mail, and adds the recipients that got it to `served`. The error names all other recipients.
    pub(super) async fn run(
        &self,
        server: SocketAddr,
        patience: Duration,
        served: &mut Vec<Address>,
    ) -> Result<(), Rejection> {
        let (mut connection, text) = (self.open(server, patience).await?, self.letter.formatted());
        let options = [
            (Extension::SmtpUtfEight, MailParameter::SmtpUtfEight),
            (Extension::EightBitMime, MailParameter::Body(MailBodyParameter::EightBitMime)),
        ];
        let needed = options
            .into_iter()
            .filter(|it| !text.is_ascii() && connection.server_info().supports_feature(it.0));
        let mail = Mail::new(Some(self.sender.clone()), needed.map(|it| it.1).collect());
        connection.command(mail).await?;
        let (mut accepted, mut refusals, mut is_deferred) = (Vec::new(), Vec::new(), false);
        for to in self.letter.envelope().to() {
            if served.contains(to) {
                continue;
            }
            match connection.command(Rcpt::new(to.clone(), Vec::new())).await {
                Ok(_) => accepted.push(to.clone()),
                Err(error) if error.is_permanent() || error.is_transient() => {
                    is_deferred |= error.is_transient();
                    refusals.push(Message::verbatim(format_args!("{to}: {error}")));
                }
                Err(error) => return Err(error.into()),
            }
        }
        if !accepted.is_empty() {
            if !connection.command(Data).await?.has_code(354)
                || !connection.message(&text).await?.has_code(250)
            {
                return Err(Transient(message!(
                    "webhook-unexpected-smtp-reply",
                    "the mail server sent an unexpected reply"
                )));
            }
            served.append(&mut accepted);
        }
        let _ = timeout(FAREWELL, connection.abort()).await;
        match refusals.joined("; ") {
            _ if refusals.is_empty() => Ok(()),
            reasons if is_deferred => Err(Transient(reasons)),
            reasons => Err(Permanent(reasons)),
        }
    }

    async fn open(
        &self,
        server: SocketAddr,
        patience: Duration,
    ) -> Result<AsyncSmtpConnection, Error> {
        let own = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let name = ClientId::Domain(greeting(own.trim(), self.sender.domain()));
        let wrapper = (self.encryption == Encryption::AtOnce).then(|| self.tls.clone());
        let mut connection =
            AsyncSmtpConnection::connect_tokio1(server, Some(patience), &name, wrapper, None)
                .await?;
        if self.encryption == Encryption::Required || connection.can_starttls() {
            connection.starttls(self.tls.clone(), &name).await?;
        }
        if let Some(login) = &self.login {
            connection.auth(DEFAULT_MECHANISMS, login).await?;
        }
        Ok(connection)
    }
}

/// The host name for the SMTP `EHLO` command. Mail relays refuse an IP address, a name without dots, and a local name.
/// In those cases the sender's domain is used instead.
fn greeting(host: &str, domain: &str) -> String {
    let is_plain = host.bytes().all(|it| it.is_ascii_alphanumeric() || b".-".contains(&it));
    let is_public = host.rsplit_once('.').is_some_and(|(_, top)| {
        top.starts_with(char::is_alphabetic)
            && !["local", "localdomain", "internal", "lan"].contains(&top)
    });
    let name = if is_plain && is_public { host } else { domain };
    url::Host::parse(name).map_or_else(|_| name.to_owned(), |it| it.to_string())
}
