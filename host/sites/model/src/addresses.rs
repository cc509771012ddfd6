//! Which site an address or a member belongs to.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use portolan_types::{MemberId, Message, message};
use url::{Host, Url};

use crate::evidence::{Dependency, DependencyKind, Proof};
use crate::names::is_same_site;

/// Where the addresses and the members are.
#[derive(Debug, Default)]
pub struct Layout {
    /// The sites of each address.
    pub book: AddressBook,
    /// The members at each site that has any.
    pub members: SiteMembers,
}

/// The members at each site, by the site's name.
pub type SiteMembers = BTreeMap<String, BTreeSet<MemberId>>;

/// Maps each IP address to the sites that have it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AddressBook(BTreeMap<IpAddr, Vec<String>>);

impl FromIterator<(IpAddr, String)> for AddressBook {
    fn from_iter<T: IntoIterator<Item = (IpAddr, String)>>(all: T) -> Self {
        let mut book = Self::default();
        for (address, site) in all {
            book.0.entry(address.to_canonical()).or_default().push(site);
        }
        book
    }
}

impl AddressBook {
    /// The site of an address, which may have a port or be part of a URL. `None` for a host name, and if several sites
    /// have the address.
    pub fn site_of(&self, text: &str) -> Option<&str> {
        match self.0.get(&address_in(text)?)?.as_slice() {
            [site] => Some(site),
            _ => None,
        }
    }

    /// Whether any site has this address.
    pub fn has(&self, address: IpAddr) -> bool {
        self.0.contains_key(&address.to_canonical())
    }

    /// Whether the address in `text` belongs to this site and to no other.
    pub fn is_at(&self, text: &str, site: &str) -> bool {
        self.site_of(text).is_some_and(|it| is_same_site(it, site))
    }

    /// `subject` is assumed to be outside `site`, and so to survive the loss of that site. Returns a warning if its
    /// `address` belongs to `site` after all. `localhost` is ignored, because every machine has it.
    pub fn contradiction(
        &self,
        subject: &Message,
        address: &str,
        site: &str,
    ) -> Option<Dependency> {
        let is_localhost = |it: IpAddr| it == Ipv4Addr::LOCALHOST || it == Ipv6Addr::LOCALHOST;
        (self.is_at(address, site) && !address_in(address).is_some_and(is_localhost)).then(|| {
            let message = message!(
                "site-taken-outlive-address-one-correct",
                "it is assumed to be outside {site}, but its address {address} belongs to that site: \
                 correct its site or its address"
            );
            Dependency::new(DependencyKind::Placement, subject, Proof::Unproven, message)
        })
    }
}

/// The IP address in a text, which may have a port or be a URL.
pub fn address_in(text: &str) -> Option<IpAddr> {
    let in_url = || match Host::parse(Url::parse(text).ok()?.host_str()?).ok()? {
        Host::Ipv4(address) => Some(address.into()),
        Host::Ipv6(address) => Some(address.into()),
        Host::Domain(_) => None,
    };
    let with_port = text.parse::<SocketAddr>().ok().map(|it| it.ip());
    let address: IpAddr = with_port.or_else(|| text.parse().ok()).or_else(in_url)?;
    Some(address.to_canonical())
}
