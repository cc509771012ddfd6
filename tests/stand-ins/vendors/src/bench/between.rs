//! Changes that somebody else makes to a zone while a provider is at work.

use std::cell::{Cell, RefCell};
use std::thread;
use std::time::Duration;

use portolan_plugin::credentials::{Algorithm, Hash, Part};
use portolan_plugin::http::{Method, PartsRequest, RawRequest, RawResponse, SendError};
use portolan_plugin::message::{MessageError, Request as Message};
use portolan_plugin::testing::TestHost;
use portolan_plugin::{Clock, CredentialError, HmacChain, Host, Level};

use crate::dns_front::is_update;
use crate::trouble::When;

/// A host that runs an action once, between two requests of a call: a change by somebody else. Dropping it
/// panics if that has not happened.
pub struct Between<'a> {
    host: &'a TestHost,
    when: When,
    /// The requests of that kind to come before the one in question.
    others: Cell<usize>,
    /// Right before that one, or right after it?
    before: bool,
    act: RefCell<Option<Box<dyn FnOnce() + 'a>>>,
}

impl<'a> Between<'a> {
    pub(super) fn new(
        host: &'a TestHost,
        (when, others): (When, usize),
        before: bool,
        act: impl FnOnce() + 'a,
    ) -> Self {
        Self {
            host,
            when,
            others: Cell::new(others),
            before,
            act: RefCell::new(Some(Box::new(act))),
        }
    }

    fn around<T>(&self, is_write: bool, send: impl FnOnce() -> T) -> T {
        let mut due = self.due(is_write);
        if self.before
            && let Some(act) = due.take()
        {
            act();
        }
        let answer = send();
        if let Some(act) = due {
            act();
        }
        answer
    }

    fn due(&self, is_write: bool) -> Option<Box<dyn FnOnce() + 'a>> {
        // A host does not know the services' names for requests.
        if !self.when.is_for("", is_write) {
            return None;
        }
        match self.others.get() {
            0 => self.act.take(),
            others => {
                self.others.set(others - 1);
                None
            }
        }
    }
}

impl Drop for Between<'_> {
    fn drop(&mut self) {
        let acted = self.act.borrow().is_none();
        assert!(acted || thread::panicking(), "the moment never came");
    }
}

impl Host for Between<'_> {
    fn send(&self, request: &RawRequest) -> Result<RawResponse, SendError> {
        self.around(is_write(request.method), || self.host.send(request))
    }

    fn exchange(&self, request: &Message) -> Result<Vec<u8>, MessageError> {
        let is_write = is_update(&request.message);
        self.around(is_write, || self.host.exchange(request))
    }

    fn transfer(&self, request: &Message) -> Result<Vec<Vec<u8>>, MessageError> {
        self.around(false, || self.host.transfer(request))
    }

    fn hmac(&self, chain: &HmacChain) -> Result<Vec<u8>, CredentialError> {
        self.host.hmac(chain)
    }

    fn send_parts(&self, request: &PartsRequest) -> Result<RawResponse, SendError> {
        self.around(is_write(request.method), || self.host.send_parts(request))
    }

    fn digest(&self, hash: Hash, message: &[Part]) -> Result<Vec<u8>, CredentialError> {
        self.host.digest(hash, message)
    }

    fn sign(
        &self,
        credential: &str,
        algorithm: Algorithm,
        data: &[u8],
    ) -> Result<Vec<u8>, CredentialError> {
        self.host.sign(credential, algorithm, data)
    }

    fn holds(&self, credential: &str) -> bool {
        self.host.holds(credential)
    }

    fn forget(&self, token: &str) {
        self.host.forget(token);
    }

    fn cached(&self, key: &str) -> Option<String> {
        self.host.cached(key)
    }

    fn cache(&self, key: &str, value: &str, ttl_seconds: u32) {
        self.host.cache(key, value, ttl_seconds);
    }

    fn now(&self) -> Clock {
        self.host.now()
    }

    fn sleep(&self, pause: Duration) {
        self.host.sleep(pause);
    }

    fn log(&self, level: Level, message: &str, fields: &[(&str, &str)]) {
        self.host.log(level, message, fields);
    }
}

fn is_write(method: Method) -> bool {
    !matches!(method, Method::Get | Method::Head)
}
