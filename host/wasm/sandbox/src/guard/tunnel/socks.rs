//! A tunnel through a SOCKS5 proxy (RFC 1928), with a user and a password (RFC 1929).
//!
//! `tokio-socks` would refuse two things that work here: a login with an empty password, and a proxy that confirms the
//! login with the version 5 instead of 1.

use portolan_types::Message;
use secrecy::ExposeSecret as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use url::Host;
use zeroize::Zeroizing;

use super::{Refusal, Stream};
use crate::access::Login;

const VERSION: u8 = 5;
const CONNECT: u8 = 1;
const SUCCESS: u8 = 0;

const WITHOUT_LOGIN: u8 = 0;
const WITH_PASSWORD: u8 = 2;
const PASSWORD_VERSION: u8 = 1;

const IPV4: u8 = 1;
const NAME: u8 = 3;
const IPV6: u8 = 4;

pub(super) async fn open(
    mut stream: Stream,
    host: &Host,
    port: u16,
    login: Option<&Login>,
) -> Result<Stream, Refusal> {
    log_in(&mut stream, login).await?;
    let mut request = vec![VERSION, CONNECT, 0];
    match host {
        Host::Ipv4(ip) => request.extend([IPV4].into_iter().chain(ip.octets())),
        Host::Ipv6(ip) => request.extend([IPV6].into_iter().chain(ip.octets())),
        Host::Domain(name) => {
            request.push(NAME);
            push_word(&mut request, name)?;
        }
    }
    request.extend(port.to_be_bytes());
    match ask(&mut stream, &request).await? {
        [VERSION, SUCCESS] => {}
        [VERSION, code] => {
            let (target, reason) = (format!("{host}:{port}"), reason(code).to_owned());
            return Err(Refusal::Target { target, reason: Message::verbatim(reason) });
        }
        _ => return Err(garbled(())),
    }
    // The rest of the reply is the proxy's own address and port.
    let length = match stream.read_u16().await.map_err(garbled)?.to_be_bytes() {
        [_, IPV4] => 4,
        [_, IPV6] => 16,
        [_, NAME] => stream.read_u8().await.map_err(garbled)?,
        _ => return Err(garbled(())),
    };
    let mut rest = vec![0; usize::from(length) + 2];
    stream.read_exact(&mut rest).await.map_err(garbled)?;
    Ok(stream)
}

async fn log_in(stream: &mut Stream, login: Option<&Login>) -> Result<(), Refusal> {
    let offer: &[u8] = match login {
        Some(_) => &[VERSION, 2, WITHOUT_LOGIN, WITH_PASSWORD],
        None => &[VERSION, 1, WITHOUT_LOGIN],
    };
    let login = match (ask(stream, offer).await?, login) {
        ([VERSION, WITHOUT_LOGIN], _) => return Ok(()),
        ([VERSION, WITH_PASSWORD], Some(login)) => login,
        ([VERSION, _], _) => return Err(Refusal::of_login(login)),
        _ => return Err(garbled(())),
    };
    let mut message = Zeroizing::new(vec![PASSWORD_VERSION]);
    push_word(&mut message, login.user.expose_secret())?;
    push_word(&mut message, login.password.expose_secret())?;
    match ask(stream, &message).await? {
        [_, SUCCESS] => Ok(()),
        _ => Err(Refusal::WrongLogin),
    }
}

/// Sends a message, and returns the first two bytes of the reply: a version and a result.
async fn ask(stream: &mut Stream, message: &[u8]) -> Result<[u8; 2], Refusal> {
    stream.write_all(message).await.map_err(garbled)?;
    Ok(stream.read_u16().await.map_err(garbled)?.to_be_bytes())
}

fn push_word(message: &mut Vec<u8>, word: &str) -> Result<(), Refusal> {
    message.push(u8::try_from(word.len()).map_err(garbled)?);
    message.extend_from_slice(word.as_bytes());
    Ok(())
}

fn reason(code: u8) -> &'static str {
    match code {
        2 => "its rules do not allow that",
        3 => "the network is unreachable",
        4 => "the host is unreachable",
        5 => "the connection was refused",
        6 => "the connection timed out",
        7 | 8 => "it does not support that",
        _ => "it reports a failure",
    }
}

fn garbled<E>(_: E) -> Refusal {
    Refusal::Garbled("SOCKS5")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_empty_password_and_any_version_in_its_confirmation_are_accepted() {
        let (ours, mut proxy) = tokio::io::duplex(64);
        let answers = [VERSION, WITH_PASSWORD, VERSION, SUCCESS];
        proxy.write_all(&answers).await.unwrap();
        let login = Login { user: "u".into(), password: "".into() };
        log_in(&mut (Box::new(ours) as Stream), Some(&login)).await.unwrap();
        let mut sent = [0; 8];
        proxy.read_exact(&mut sent).await.unwrap();
        assert_eq!(sent[4..], [PASSWORD_VERSION, 1, b'u', 0]);
    }
}
