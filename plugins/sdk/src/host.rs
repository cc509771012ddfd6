//! The host functions through which a plugin reaches anything outside the sandbox.

use std::time::Duration;

use crate::bindings::portolan::plugin::{cache, clock, credentials, dns_message, http, log};

pub use clock::Datetime as Clock;
use credentials::{Algorithm, Error as CredentialError, Hash, HmacChain, HmacStep, Part};
pub use log::Level;

/// The host of a plugin: the only way out of the sandbox.
///
/// `Host` is a trait, so that tests can run a plugin's logic natively against an in-memory host.
pub trait Host {
    /// Sends one HTTP request and waits for the whole response. Prefer [`crate::http::Request::send`].
    fn send(&self, request: &http::Request) -> Result<http::Response, http::Error>;

    /// Sends one DNS message and waits for its answer. Prefer [`crate::message::exchange`].
    fn exchange(&self, request: &dns_message::Request) -> Result<Vec<u8>, dns_message::Error>;

    /// Requests a zone transfer and waits for all of its messages; see [`crate::message::transfer`].
    fn transfer(&self, request: &dns_message::Request) -> Result<Vec<Vec<u8>>, dns_message::Error>;

    /// Computes a chain of HMACs that starts with a credential, which the plugin never sees.
    fn hmac(&self, chain: &HmacChain) -> Result<Vec<u8>, CredentialError>;

    /// Sends a request with credentials in its query or body. Prefer [`crate::http::Request::send_parts`].
    fn send_parts(&self, request: &http::PartsRequest) -> Result<http::Response, http::Error>;

    /// Computes an unkeyed hash (not an HMAC) of a message whose parts may include credentials.
    fn digest(&self, hash: Hash, message: &[Part]) -> Result<Vec<u8>, CredentialError>;

    /// Like [`Host::digest`], with MD5. The default is an error; [`Daemon`] and the host for tests compute it.
    fn md5(&self, message: &[Part]) -> Result<Vec<u8>, CredentialError> {
        let _ = message;
        Err(no_md5())
    }

    /// Like [`Host::hmac`], with MD5. The default is an error, as for [`Host::md5`].
    fn hmac_md5(&self, key: &[Part], steps: &[HmacStep]) -> Result<Vec<u8>, CredentialError> {
        let _ = (key, steps);
        Err(no_md5())
    }

    /// Signs with a credential that is a private key.
    fn sign(
        &self,
        credential: &str,
        algorithm: Algorithm,
        data: &[u8],
    ) -> Result<Vec<u8>, CredentialError>;

    /// Whether the plugin's configured account (its binding) has a credential, or an unexpired token, of this name.
    fn holds(&self, credential: &str) -> bool;

    /// Drops a token that the service no longer accepts.
    fn forget(&self, token: &str);

    /// The value that an earlier call cached under this key, if it is still there.
    fn cached(&self, key: &str) -> Option<String>;

    /// Caches a value of up to 4 KiB for `ttl_seconds`. Later plugin calls for the same configured account can read it.
    fn cache(&self, key: &str, value: &str, ttl_seconds: u32);

    /// The zone's id or other handle that [`Provider::find_zone`](crate::Provider::find_zone) returned earlier for the
    /// zone of this call, if the host has cached it.
    fn zone_handle(&self) -> Option<&str> {
        None
    }

    /// The current wall-clock time.
    fn now(&self) -> Clock;

    /// Pauses, in whole milliseconds. The call's deadline keeps running.
    fn sleep(&self, pause: Duration);

    /// Writes one line to the daemon's log. `message` is lower case and constant; what varies goes into
    /// `fields`, as (name, value).
    fn log(&self, level: Level, message: &str, fields: &[(&str, &str)]);
}

fn no_md5() -> CredentialError {
    CredentialError::Invalid(
        "this host has no MD5; implement `Host::md5` and `hmac_md5`".to_owned(),
    )
}

/// The daemon that runs this plugin.
#[derive(Default)]
pub struct Daemon {
    pub(crate) zone_handle: Option<String>,
}

/// Implements the `Host` methods that are the same in all WIT worlds.
macro_rules! shared_methods {
    () => {
        fn send(&self, request: &http::Request) -> Result<http::Response, http::Error> {
            http::send(request)
        }

        fn hmac(&self, chain: &HmacChain) -> Result<Vec<u8>, CredentialError> {
            credentials::hmac(chain)
        }

        fn send_parts(&self, request: &http::PartsRequest) -> Result<http::Response, http::Error> {
            http::send_parts(request)
        }

        fn digest(&self, hash: Hash, message: &[Part]) -> Result<Vec<u8>, CredentialError> {
            credentials::digest(hash, message)
        }

        fn md5(&self, message: &[Part]) -> Result<Vec<u8>, CredentialError> {
            credentials::md5(message)
        }

        fn hmac_md5(&self, key: &[Part], steps: &[HmacStep]) -> Result<Vec<u8>, CredentialError> {
            credentials::hmac_md5(key, steps)
        }

        fn sign(
            &self,
            credential: &str,
            algorithm: Algorithm,
            data: &[u8],
        ) -> Result<Vec<u8>, CredentialError> {
            credentials::sign(credential, algorithm, data)
        }

        fn holds(&self, credential: &str) -> bool {
            credentials::names().iter().any(|name| name == credential)
        }

        fn forget(&self, token: &str) {
            credentials::forget(token);
        }

        fn cached(&self, key: &str) -> Option<String> {
            cache::get(key)
        }

        fn cache(&self, key: &str, value: &str, ttl_seconds: u32) {
            cache::put(key, value, ttl_seconds);
        }

        fn now(&self) -> Clock {
            clock::now()
        }

        fn sleep(&self, pause: Duration) {
            clock::sleep(u32::try_from(pause.as_millis()).unwrap_or(u32::MAX));
        }

        fn log(&self, level: Level, message: &str, fields: &[(&str, &str)]) {
            let fields: Vec<(String, String)> =
                fields.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
            log::write(level, message, &fields);
        }
    };
}

impl Host for Daemon {
    shared_methods!();

    fn exchange(&self, request: &dns_message::Request) -> Result<Vec<u8>, dns_message::Error> {
        dns_message::exchange(request)
    }

    fn transfer(&self, request: &dns_message::Request) -> Result<Vec<Vec<u8>>, dns_message::Error> {
        dns_message::transfer(request)
    }

    fn zone_handle(&self) -> Option<&str> {
        self.zone_handle.as_deref()
    }
}

/// A plugin's interface to the daemon, for WIT worlds in which the plugin cannot send DNS messages. With [`Daemon`],
/// the plugin would import the DNS functions even if it never calls them.
pub(crate) struct HttpDaemon;

impl Host for HttpDaemon {
    shared_methods!();

    fn exchange(&self, _: &dns_message::Request) -> Result<Vec<u8>, dns_message::Error> {
        Err(no_messages())
    }

    fn transfer(&self, _: &dns_message::Request) -> Result<Vec<Vec<u8>>, dns_message::Error> {
        Err(no_messages())
    }
}

fn no_messages() -> dns_message::Error {
    dns_message::Error::Invalid("this kind of plugin sends no DNS messages".to_owned())
}
