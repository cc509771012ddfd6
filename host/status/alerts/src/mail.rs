//! Sends a message as e-mail, over SMTP with TLS.

mod session;

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use lettre::Address;
use lettre::message::Mailbox;
use lettre::message::header::ContentType;
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, TlsParameters};

use portolan_outbound::Reach;
use portolan_types::text::Kind;
use portolan_types::{Message, ToMessage as _, message, time_of_day};
use schemars::JsonSchema;
use secrecy::ExposeSecret as _;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use url::Url;

use self::session::{Encryption, Session};
use crate::answer::Rejection::{self, Permanent, Transient};
use crate::error::WebhookError;
use crate::message::Alert;
use crate::template::Renderer;
use crate::webhook::Webhook;

const MAX_RECIPIENTS: usize = 20;
/// The maximum length in bytes of an e-mail address with its display name, and of a user name.
const MAX_ADDRESS: usize = 320;
/// How many characters of the text's first line are the subject.
const SUBJECT: usize = 150;

/// Who sends an e-mail, and who gets it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "WebhookMail")]
pub struct Mail {
    /// The sender, such as `Portolan <portolan@example.com>`.
    pub from: String,
    /// From 1 to 20 recipients.
    pub to: Vec<String>,
    /// The user whose password is the webhook's `secret`. If left out, the sender's address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
}

fn mailbox(field: &str, text: &str) -> Result<Mailbox, WebhookError> {
    let is_plain = text.len() <= MAX_ADDRESS && !text.contains(char::is_control);
    is_plain.then(|| text.parse().ok()).flatten().ok_or_else(|| {
        let sentence =
            message!("webhook-not-an-address", "is not an address such as ops@example.com");
        WebhookError::new(format!("mail.{field}"), sentence)
    })
}

impl Mail {
    /// The user at the mail server.
    pub(crate) fn login(&self) -> String {
        let sender =
            || self.mailboxes().map(|(from, _)| from.email.to_string()).unwrap_or_default();
        self.user.clone().unwrap_or_else(sender)
    }

    fn mailboxes(&self) -> Result<(Mailbox, Vec<Mailbox>), WebhookError> {
        if !(1..=MAX_RECIPIENTS).contains(&self.to.len()) {
            let sentence =
                message!("webhook-recipients", "must have from 1 to {MAX_RECIPIENTS} recipients");
            return Err(WebhookError::new("mail.to", sentence));
        }
        let to = self.to.iter().enumerate().map(|(at, it)| mailbox(&format!("to[{at}]"), it));
        Ok((mailbox("from", &self.from)?, to.collect::<Result<_, _>>()?))
    }

    pub(crate) fn check(&self) -> Result<(), WebhookError> {
        let is_wrong = |it: &String| it.len() > MAX_ADDRESS || it.contains(char::is_control);
        if self.user.as_ref().is_some_and(is_wrong) {
            let sentence =
                message!("webhook-user", "must be one line of at most {MAX_ADDRESS} bytes");
            return Err(WebhookError::new("mail.user", sentence));
        }
        self.mailboxes().map(drop)
    }
}

/// A mail server, as a URL names it.
#[derive(PartialEq, Eq)]
pub(crate) struct Server {
    host: String,
    port: u16,
    /// Whether the connection uses implicit TLS (`smtps`) instead of STARTTLS.
    is_wrapped: bool,
}

impl Server {
    pub(crate) fn parse(text: &str) -> Result<Self, Message> {
        let server = Url::parse(text).ok().and_then(|url| {
            let is_wrapped = ["smtp", "smtps"].iter().position(|it| *it == url.scheme())? == 1;
            let host = url.host_str()?.trim_matches(['[', ']']).to_ascii_lowercase();
            let port = url.port().unwrap_or(if is_wrapped { 465 } else { 587 });
            let is_bare =
                url.username().is_empty() && url.password().is_none() && url.query().is_none();
            (is_bare && url.path().len() <= 1 && !host.is_empty()).then_some(Self {
                host,
                port,
                is_wrapped,
            })
        });
        server.ok_or_else(|| {
            message!(
                "webhook-not-a-mail-server",
                "must be smtps://HOST[:PORT], or smtp://HOST[:PORT] for STARTTLS; the password goes into `secret`"
            )
        })
    }

    /// The server's IP address, if the URL has one instead of a host name.
    pub(crate) fn literal(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }
}

/// Makes one attempt to mail the recipients that are not in `served` yet. The boolean in the error says whether the
/// message may have arrived.
pub(crate) async fn send(
    (webhook, mail): (&Webhook, &Mail),
    alert: &Alert,
    (reach, extra_ca_file): (&Reach, Option<&Path>),
    patience: Duration,
    served: &mut Vec<Address>,
) -> Result<(), (Rejection, bool)> {
    let never = |reason: Message| (Permanent(reason), false);
    let server = Server::parse(webhook.url().expose_secret()).map_err(never)?;
    let (from, to) = mail.mailboxes().map_err(|it| never(it.to_message()))?;
    let login =
        webhook.secret().map(|it| Credentials::new(mail.login(), it.expose_secret().to_owned()));
    let sender = from.email.clone();
    let letter = letter(webhook, alert, from, to).map_err(|it| never(Message::verbatim(it)))?;
    let tls = tls(&server.host, extra_ca_file).map_err(never)?;

    let encryption = match (server.is_wrapped, webhook.allow_private && login.is_none()) {
        (true, _) => Encryption::AtOnce,
        // A mail relay on a private network may lack TLS, so TLS is optional for it, unless a password would be sent.
        (false, true) => Encryption::IfOffered,
        (false, false) => Encryption::Required,
    };
    let session = Session { tls, encryption, login, sender, letter };

    let sending = async {
        let found = tokio::net::lookup_host((&*server.host, 0)).await;
        let found = found.map_err(|it| (Transient(it.to_message()), false))?;
        let admitted = reach.admit(&server.host, found.map(|it| it.ip()).collect());
        let mut failure = (Transient(message!("dns-no-answer", "no answer")), false);
        for address in admitted.map_err(|it| never(it.to_message()))? {
            match Box::pin(session.run((address, server.port).into(), patience / 2, served)).await {
                Ok(()) => return Ok(()),
                Err(rejection @ Permanent(_)) => return Err((rejection, false)),
                Err(rejection) => failure = (rejection, false),
            }
        }
        Err(failure)
    };
    timeout(patience, sending).await.unwrap_or_else(|_| {
        let ms = patience.as_millis();
        Err((Transient(message!("dial-no-answer-within-ms", "no answer within {ms} ms")), true))
    })
}

fn letter(
    webhook: &Webhook,
    message: &Alert,
    from: Mailbox,
    to: Vec<Mailbox>,
) -> Result<lettre::Message, lettre::error::Error> {
    let text =
        Renderer { message, escape: str::to_owned }.text_or_default(webhook.template.as_ref());
    let first = text.chars().take_while(|it| !it.is_control()).take(SUBJECT);
    let subject = format!("{} {}", message.context.group, String::from_iter(first));
    let id = format!("<{:032x}@{}>", rand::random::<u128>(), from.email.domain());
    let head = lettre::Message::builder().from(from).date(time_of_day()).message_id(Some(id));
    let head = to.into_iter().fold(head, |head, it| head.to(it));
    head.subject(subject.trim()).header(ContentType::TEXT_PLAIN).body(text)
}

fn tls(host: &str, extra_ca_file: Option<&Path>) -> Result<TlsParameters, Message> {
    let mut tls = TlsParameters::builder(host.to_owned());
    if let Some(file) = extra_ca_file {
        let text = portolan_types::text::read(file, Kind::Key).map_err(Message::verbatim)?;
        for root in portolan_tls::read_certificates(text.as_bytes()).map_err(Message::verbatim)? {
            tls = tls.add_root_certificate(
                Certificate::from_der(root.to_vec()).map_err(Message::verbatim)?,
            );
        }
    }
    tls.build_rustls().map_err(Message::verbatim)
}
