//! Finds the sites that have the addresses served on an ISP line, and proposes new sites for the remaining addresses.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

use portolan_dns::{Family, InvalidField, SiteCode};
use portolan_lines::{Addresses, Intent, Site, SiteAddresses};
use portolan_types::{Message, message};

use crate::proposals::answers::Weighted;

/// The sites that already exist, and the new sites that were proposed so far while turning a zone's existing records
/// into services.
#[derive(Default)]
pub(crate) struct SitePool {
    pub(crate) sites: Vec<Site>,
    /// How many entries at the start of `sites` already exist. The rest are proposed.
    pub(crate) existing: usize,
    known: SiteAddresses,
}

impl SitePool {
    pub(crate) fn new(sites: Vec<Site>, known: SiteAddresses) -> Self {
        let existing = sites.len();
        Self { sites, existing, known }
    }

    /// The addresses of a site in these families.
    pub(crate) fn addresses(&self, index: usize, families: &[Family]) -> Vec<IpAddr> {
        let code = &self.sites[index].code;
        let known = families.iter().filter_map(|family| self.known.get(&(code.clone(), *family)));
        known.flatten().copied().collect()
    }

    /// Finds or proposes sites that together have exactly the addresses in `line`. Returns each site's index and its
    /// weight per address. `codes` maps the generated code of a new site to the code that the operator chose.
    pub(crate) fn cover(
        &mut self,
        mut line: Weighted,
        families: &[Family],
        codes: &BTreeMap<SiteCode, SiteCode>,
    ) -> Result<Vec<(usize, Option<u32>)>, InvalidField> {
        let mut chosen = Vec::new();
        while let Some((&first, &weight)) = line.first_key_value() {
            let index = match self.best_fit(&line, families) {
                Some(index) => index,
                // Give a new site at most one IPv4 and one IPv6 address. Other DNS names can then reuse the site
                // without getting extra addresses in their records.
                None => {
                    let is_partner = |(other, its): &(&IpAddr, &Option<u32>)| {
                        Family::of(**other) != Family::of(first) && **its == weight
                    };
                    let partner = line.iter().find(is_partner).map(|(address, _)| *address);
                    self.add(first, partner, codes)?
                }
            };
            let mut weight = None;
            for address in self.addresses(index, families) {
                weight = line.remove(&address).flatten();
            }
            chosen.push((index, weight));
        }
        Ok(chosen)
    }

    /// Finds the site that has the most of the addresses in `line`, the existing DNS answer for one ISP line. A site
    /// qualifies only if `line` contains all its addresses, each with the same weight.
    fn best_fit(&self, line: &Weighted, families: &[Family]) -> Option<usize> {
        // Skip sites that are given by a host name: their addresses can change at any time, so it is a coincidence if
        // they equal those in the existing records.
        let indices = (0..self.sites.len()).filter(|index| self.sites[*index].host.is_none());
        let fitting = indices.filter_map(|index| {
            let addresses = self.addresses(index, families);
            let weight = line.get(addresses.first()?)?;
            let fits = addresses.iter().all(|it| line.get(it) == Some(weight));
            fits.then_some((Reverse(addresses.len()), index))
        });
        fitting.min().map(|(_, index)| index)
    }

    /// Finds or adds a site that has `address` as its only address of that family (IPv4 or IPv6). Returns the site's
    /// index. If `code` is given, only the site with that code is considered. A newly proposed site of that code gets
    /// `address` if it has none of this family.
    pub(crate) fn with_address(
        &mut self,
        address: IpAddr,
        code: Option<&SiteCode>,
    ) -> Result<usize, Message> {
        let family = Family::of(address);
        let has_it = |index: usize| {
            self.sites[index].host.is_none() && self.addresses(index, &[family]) == [address]
        };
        let found = match code {
            Some(code) => self.position(code.as_str()),
            None => (0..self.sites.len()).find(|index| has_it(*index)),
        };
        let index = match (found, code) {
            (Some(index), _) if has_it(index) => return Ok(index),
            (Some(index), _)
                if index >= self.existing && self.addresses(index, &[family]).is_empty() =>
            {
                index
            }
            (Some(index), _) => {
                return Err(message!(
                    "adopt-site-has-other-addresses",
                    "the site {code} has other addresses than {address}; choose another code, or change the site with \
                     `portolan site set {code}`",
                    code = self.sites[index].code
                ));
            }
            (None, Some(code)) => self.push(code.clone()),
            (None, None) => self.push(self.code_for(address)?),
        };
        self.give(index, address);
        Ok(index)
    }

    fn position(&self, code: &str) -> Option<usize> {
        self.sites.iter().position(|site| site.code.as_str().eq_ignore_ascii_case(code))
    }

    fn code_for(&self, address: IpAddr) -> Result<SiteCode, Message> {
        let words = address.to_string().replace(['.', ':'], "-");
        let code =
            unused(&format!("ip-{}", words.trim_matches('-')), &|it| self.position(it).is_some());
        Ok(SiteCode::parse(&code)?)
    }

    /// Adds a proposed site that has these addresses and serves no ISP line.
    fn add(
        &mut self,
        address: IpAddr,
        partner: Option<IpAddr>,
        codes: &BTreeMap<SiteCode, SiteCode>,
    ) -> Result<usize, InvalidField> {
        let proposed = self.code_for(address).map_err(|why| InvalidField::new("sites", why))?;
        let code = codes.get(&proposed).unwrap_or(&proposed).clone();
        if self.position(code.as_str()).is_some() {
            let sentence = message!(
                "adopt-another-site-code-choose-new",
                "another site has the code {code}; choose a new one"
            );
            return Err(InvalidField::new(format!("sites.{proposed}"), sentence));
        }
        let index = self.push(code);
        for address in partner.into_iter().chain([address]) {
            self.give(index, address);
        }
        Ok(index)
    }

    fn give(&mut self, index: usize, address: IpAddr) {
        let (site, family) = (&mut self.sites[index], Family::of(address));
        self.known.insert((site.code.clone(), family), vec![address]);
        site.addresses.insert(family, Addresses::Fixed(vec![address]));
    }

    fn push(&mut self, code: SiteCode) -> usize {
        self.sites.push(Site {
            code,
            name: String::new(),
            member: None,
            other_members: Default::default(),
            own_names: Default::default(),
            accepted_differences: Default::default(),
            lines: Vec::new(),
            fallback: None,
            addresses: BTreeMap::new(),
            host: None,
            check_address: None,
            check: None,
            min_healthy: None,
            weight: None,
            intent: Intent::Auto,
        });
        self.sites.len() - 1
    }
}

/// Returns the first unused name of `stem`, `stem_2`, `stem_3` and so on.
pub(crate) fn unused(stem: &str, is_taken: &dyn Fn(&str) -> bool) -> String {
    let (mut name, mut number) = (stem.to_owned(), 1);
    while is_taken(&name) {
        number += 1;
        name = format!("{stem}_{number}");
    }
    name
}
