//! Per-client limits on concurrent requests, event streams and memory.

use std::collections::HashMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_types::ToMessage;

use crate::logins::network;
use crate::memory::{Budget, RequestMemory};
use crate::options::LimitOptions;

/// The key under which rate and concurrency limits are counted. A request counts both against its token's name and
/// against its client's address.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Client {
    Name(Arc<str>),
    Address(IpAddr),
    /// All senders of unauthenticated requests from one network. They are counted separately, so that they cannot use
    /// up the limits of authenticated clients.
    Strangers(IpAddr),
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => f.write_str(name),
            Self::Address(address) => write!(f, "the address {address}"),
            Self::Strangers(network) => write!(f, "strangers at {network}"),
        }
    }
}

/// Counts each client's running requests and streams. A client with none is removed from the table.
#[derive(Debug)]
pub(crate) struct Limits {
    options: LimitOptions,
    clients: Mutex<HashMap<Client, Running>>,
    of_all_clients: Arc<Budget>,
    of_all_strangers: Arc<Budget>,
}

#[derive(Debug)]
struct Running {
    requests: usize,
    streams: usize,
    budget: Arc<Budget>,
}

/// The error for a client that has reached its limit of concurrent requests or streams.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error(
    "{client} has {limit} {what} at the same time, as many as access.limits.{option} allows: try again when \
     some have ended"
)]
#[message("access-too-many-running")]
pub struct TooManyRunning {
    client: String,
    limit: usize,
    what: &'static str,
    option: &'static str,
}

impl Limits {
    pub(crate) fn new(options: LimitOptions) -> Arc<Self> {
        Arc::new(Self {
            options,
            clients: Mutex::default(),
            of_all_clients: Budget::of_all_clients(),
            of_all_strangers: Budget::of_all_strangers(),
        })
    }

    /// Counts a request against its client's concurrency limit until the permit is dropped. A public request
    /// (`is_known` is false) is never refused, so that a health probe does not fail because of other requests from its
    /// address.
    pub(crate) fn enter(
        self: &Arc<Self>,
        name: Option<&Arc<str>>,
        address: Option<IpAddr>,
        is_known: bool,
    ) -> Result<Permit, TooManyRunning> {
        let address = address.map(|address| match is_known {
            true => Client::Address(address.to_canonical()),
            false => Client::Strangers(network(address)),
        });
        let names = [name.cloned().map(Client::Name), address];
        let limit = self.options.requests;
        let mut clients = self.clients.lock();
        for client in names.iter().flatten() {
            let requests = clients.get(client).map_or(0, |running| running.requests);
            if is_known && requests >= limit {
                return Err(TooManyRunning {
                    client: client.to_string(),
                    limit,
                    what: "requests",
                    option: "requests",
                });
            }
        }
        let (of_one, of_all): (fn(usize) -> Arc<Budget>, _) = match is_known {
            true => (Budget::of_client, &self.of_all_clients),
            false => (Budget::of_stranger, &self.of_all_strangers),
        };
        let mut budget = None;
        for client in names.iter().flatten() {
            let running = clients.entry(client.clone()).or_insert_with(|| Running {
                requests: 0,
                streams: 0,
                budget: of_one(self.options.body_bytes),
            });
            running.requests += 1;
            if budget.is_none() {
                budget = Some(Arc::clone(&running.budget));
            }
        }
        drop(clients);
        Ok(Permit {
            limits: Arc::clone(self),
            names,
            is_stream: false,
            memory: budget.map(|own| RequestMemory::new(own, Arc::clone(of_all))),
        })
    }
}

/// Counts a running request or event stream against its client's limits, until it is dropped.
#[derive(Debug)]
pub struct Permit {
    limits: Arc<Limits>,
    names: [Option<Client>; 2],
    is_stream: bool,
    memory: Option<RequestMemory>,
}

impl Permit {
    /// The request's memory reservation.
    pub fn memory(&self) -> Option<&RequestMemory> {
        self.memory.as_ref()
    }

    /// Takes the request's memory reservation out of the permit.
    pub fn take_memory(&mut self) -> Option<RequestMemory> {
        self.memory.take()
    }

    /// Converts the permit of a request into that of an event stream, which may last for days.
    ///
    /// # Errors
    /// [`TooManyRunning`], if the client has reached its limit of open streams.
    pub fn into_stream(mut self) -> Result<Self, TooManyRunning> {
        let limits = Arc::clone(&self.limits);
        let limit = limits.options.streams;
        let mut clients = limits.clients.lock();
        for client in self.names.iter().flatten() {
            if clients.get(client).is_some_and(|it| it.streams >= limit) {
                let client = client.to_string();
                // Release the lock before returning, because dropping the permit takes it again.
                drop(clients);
                return Err(TooManyRunning {
                    client,
                    limit,
                    what: "streams of events",
                    option: "streams",
                });
            }
        }
        for client in self.names.iter().flatten() {
            if let Some(running) = clients.get_mut(client) {
                running.requests -= 1;
                running.streams += 1;
            }
        }
        drop(clients);
        self.is_stream = true;
        Ok(self)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut clients = self.limits.clients.lock();
        for client in self.names.iter().flatten() {
            let Some(running) = clients.get_mut(client) else {
                continue;
            };
            let count = match self.is_stream {
                true => &mut running.streams,
                false => &mut running.requests,
            };
            *count = count.saturating_sub(1);
            if running.requests + running.streams == 0 {
                clients.remove(client);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    fn takes(permit: &Permit, bytes: usize) -> bool {
        permit.memory().unwrap().try_take(crate::MemoryUse::Body, bytes)
    }

    fn limits(requests: usize, streams: usize) -> Arc<Limits> {
        Limits::new(LimitOptions { requests, streams, ..LimitOptions::default() })
    }

    #[test]
    fn concurrent_requests_are_limited_and_an_idle_client_is_forgotten() {
        let limits = limits(2, 1);
        let name: Arc<str> = "ops".into();
        let enter = |address| limits.enter(Some(&name), address, true);
        let other = Some("192.0.2.1".parse().unwrap());
        let (first, second) = (enter(Some(HERE)).unwrap(), enter(other).unwrap());
        let error = enter(None).unwrap_err().to_string();
        assert!(error.starts_with("ops has 2 requests"), "{error}");
        assert!(error.contains("access.limits.requests"), "{error}");
        drop(first);
        let third = enter(Some(HERE)).unwrap();
        drop((second, third));
        assert!(limits.clients.lock().is_empty());
    }

    #[test]
    fn the_address_limit_covers_all_tokens_but_not_health_checks() {
        let limits = limits(1, 1);
        let (a, b): (Arc<str>, Arc<str>) = ("a".into(), "b".into());
        let _held = limits.enter(Some(&a), Some(HERE), true).unwrap();
        let error = limits.enter(Some(&b), Some(HERE), true).unwrap_err();
        assert!(error.to_string().contains("the address 127.0.0.1"), "{error}");
        limits.enter(None, Some(HERE), false).unwrap();
    }

    #[test]
    fn public_requests_do_not_use_the_limits_of_clients_at_the_same_address() {
        let limits = limits(1, 1);
        let stranger = || limits.enter(None, Some(HERE), false).unwrap();
        let strangers = [stranger(), stranger()];
        let client = limits.enter(None, Some(HERE), true).unwrap();
        assert!(takes(&strangers[0], 1 << 30));
        assert!(!takes(&strangers[1], 1 << 10) && takes(&client, 1 << 10));
    }

    #[test]
    fn the_bodies_of_one_client_share_its_memory_budget() {
        let limits = Limits::new(LimitOptions { body_bytes: 8 << 10, ..LimitOptions::default() });
        let [first, second, third] =
            [(); 3].map(|()| limits.enter(None, Some(HERE), true).unwrap());
        assert!(takes(&first, 6 << 10) && !takes(&second, 4 << 10) && takes(&second, 2 << 10));
        drop((first, second));
        assert!(takes(&third, 1 << 30), "alone, any body fits");
    }

    #[test]
    fn streams_have_a_limit_of_their_own() {
        let limits = limits(1, 1);
        let enter = || limits.enter(None, Some(HERE), true);
        let stream = enter().unwrap().into_stream().unwrap();
        let error = enter().unwrap().into_stream().unwrap_err().to_string();
        assert!(error.contains("1 streams of events"), "{error}");
        drop(stream);
        drop(enter().unwrap().into_stream().unwrap());
        assert!(limits.clients.lock().is_empty());
    }
}
