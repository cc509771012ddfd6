//! One of a member's uplinks: how detection traffic is sent through it, and when it counts as down.

use std::fmt;
use std::net::IpAddr;

use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use portolan_outbound::Egress;
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

use super::interface::{address_of, is_interface_name};

/// An uplink counts as down after this many attempts in a row to detect its public address have got no answer at all.
const DOWN_AFTER: u32 = 2;
/// An uplink is up again after this many successful attempts in a row to reach the address detection services. It is
/// also the number of attempts per detection interval, so recovery takes one interval.
pub const UPLINK_UP_AFTER: u32 = 6;

/// The uplink through which a detection method sends its traffic: `"ppp0"` or `"192.168.2.10"`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Uplink {
    /// The name of an interface of the member.
    Interface(String),
    /// The member's local IP address that requests are sent from.
    Source(IpAddr),
}

impl TryFrom<String> for Uplink {
    type Error = Message;

    fn try_from(text: String) -> Result<Self, Message> {
        // Neither a mistyped address nor an alias such as `eth0:1` is an interface that a socket can be bound to.
        let looks_like_address =
            text.contains(':') || text.chars().all(|it| it.is_ascii_digit() || it == '.');
        match text.parse() {
            Ok(address) => Ok(Self::Source(address)),
            Err(_) if is_interface_name(&text) && !looks_like_address => Ok(Self::Interface(text)),
            Err(_) => Err(message!(
                "check-via-write-interface-such-ppp0",
                "`via` is {text:?}; write an interface, such as ppp0, or a source address of the member"
            )),
        }
    }
}

impl From<Uplink> for String {
    fn from(uplink: Uplink) -> Self {
        uplink.to_string()
    }
}

impl fmt::Display for Uplink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Interface(name) => f.write_str(name),
            Self::Source(address) => address.fmt(f),
        }
    }
}

impl Uplink {
    /// The interface and source address to bind sockets to, looked up in the member's current interfaces.
    ///
    /// Binding to a source address is not enough: without a routing rule for it, Linux sends its packets along the
    /// default route. So sockets are also bound to the interface that has the address, unless that is loopback.
    pub(super) fn egress(&self) -> Result<Egress, Message> {
        let mut all = getifaddrs().map_err(|error| {
            message!("check-interfaces-cannot-listed", "the interfaces cannot be listed: {error}")
        })?;
        match self {
            Self::Interface(name) if all.any(|it| it.interface_name == *name) => {
                Ok(Egress { interface: Some(name.clone()), source: None })
            }
            Self::Interface(_) => Err(message!(
                "check-no-such-interface",
                "there is no such interface; `ip address` lists them"
            )),
            Self::Source(source) => {
                let holder = all.find(|it| address_of(it) == Some(*source));
                let holder = holder.ok_or(message!(
                    "check-no-interface-member-address",
                    "no interface of the member has this address"
                ))?;
                let device = holder.interface_name.split(':').next();
                let device =
                    device.filter(|_| !holder.flags.contains(InterfaceFlags::IFF_LOOPBACK));
                Ok(Egress { interface: device.map(str::to_owned), source: Some(*source) })
            }
        }
    }
}

/// Counts how many attempts in a row to detect the public IP address through an uplink had the same outcome: answered
/// or unanswered.
#[derive(Debug, Clone, Copy, Default)]
pub struct UplinkTally {
    is_silent: bool,
    in_a_row: u32,
}

impl UplinkTally {
    /// Counts one attempt to detect the public IP address through the uplink. Returns the time since which the uplink
    /// has been down, or `None` if it is up. `down_ms` is the previous such value.
    pub fn record(&mut self, is_silent: bool, down_ms: Option<u64>, now_ms: u64) -> Option<u64> {
        let before = if is_silent == self.is_silent { self.in_a_row } else { 0 };
        *self = Self { is_silent, in_a_row: before.saturating_add(1) };
        match is_silent {
            true if self.in_a_row >= DOWN_AFTER => down_ms.or(Some(now_ms)),
            false if self.in_a_row >= UPLINK_UP_AFTER => None,
            _ => down_ms,
        }
    }

    /// Whether the uplink has just stopped answering, so that the next detection decides whether it is down.
    pub fn is_in_doubt(&self) -> bool {
        self.is_silent && self.in_a_row < DOWN_AFTER
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates an uplink, one character per detection. In `outcomes`, `.` means that no source answered. In the
    /// result, `d` means down and `u` means up.
    fn states(outcomes: &str) -> String {
        let (mut tally, mut down_ms) = (UplinkTally::default(), None);
        let states = outcomes.chars().map(|outcome| {
            down_ms = tally.record(outcome == '.', down_ms, 1);
            if down_ms.is_some() { 'd' } else { 'u' }
        });
        states.collect()
    }

    #[test]
    fn an_uplink_goes_down_soon_and_returns_when_it_is_stable() {
        assert_eq!(states("a.a.a"), "uuuuu");
        assert_eq!(states("..aaaaaa"), "uddddddu");
        assert_eq!(states("..aaaaa.aaaaaa"), "uddddddddddddu");
    }

    #[test]
    fn an_uplink_is_an_interface_or_an_address() {
        let read = |text: &str| Uplink::try_from(text.to_owned());
        assert_eq!(read("eth0.7"), Ok(Uplink::Interface("eth0.7".into())));
        assert_eq!(read("192.0.2.1"), Ok(Uplink::Source([192, 0, 2, 1].into())));
        for wrong in ["", "192.0.2.300", "192.0.2.1/24", "eth0:1", "fe80::1%eth0", "a b"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }
}
