//! Ensures that no two sites of a member get the same detected address.
//!
//! The member chooses the interface on which a detection request leaves, but not its route: a router with two uplinks
//! may send the traffic of a dead uplink through the other. The detection then finds the other site's address.

use std::net::IpAddr;

use parking_lot::Mutex;
use portolan_dns::{Family, SiteCode};
use portolan_health::{DetectError, FailedMethod, Failure};
use portolan_lines::SiteAddresses;
use portolan_types::message;

/// The public addresses that this member last detected, by site. A member has one site for each internet connection.
pub(super) struct AddressClaims(Mutex<SiteAddresses>);

impl AddressClaims {
    pub(super) fn new(known: SiteAddresses) -> Self {
        Self(Mutex::new(known))
    }

    /// Reserves detected addresses for a site, or fails if one of them is reserved for another site. A site that
    /// detects a different address gives up its old one, so two sites can swap addresses. After a failed detection, the
    /// site keeps its reservation.
    pub(super) fn claim(
        &self,
        code: &SiteCode,
        family: Family,
        found: Result<Vec<IpAddr>, DetectError>,
    ) -> Result<Vec<IpAddr>, DetectError> {
        let (mut claims, key) = (self.0.lock(), (code.clone(), family));
        let found = found?;
        claims.remove(&key);
        for ((other, _), claimed) in claims.iter() {
            if let Some(address) = found.iter().find(|it| claimed.contains(it)) {
                let tried = vec![FailedMethod {
                    method: message!("dns-its-uplink", "its uplink"),
                    failure: Failure::Nothing(message!(
                        "dns-found-address-site-traffic-leaves",
                        "{address} was found, which is the address of the site {other}; the traffic leaves through \
                         the uplink of that site"
                    )),
                }];
                return Err(DetectError { family, tried });
            }
        }
        claims.insert(key, found.clone());
        Ok(found)
    }

    /// Frees the addresses of an uplink that is down, because its ISP may give them to another uplink.
    pub(super) fn release(&self, code: &SiteCode, family: Family) {
        self.0.lock().remove(&(code.clone(), family));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_belongs_to_one_site_until_it_detects_another() {
        let claims = AddressClaims::new(SiteAddresses::new());
        let claim = |code, last| {
            let found = Ok(vec![IpAddr::from([192, 0, 2, last])]);
            claims.claim(&SiteCode::parse(code).unwrap(), Family::Ipv4, found)
        };
        assert!(claim("ct", 1).is_ok() && claim("cu", 2).is_ok());
        let error = claim("cu", 1).unwrap_err();
        assert!(error.is_silence() && error.to_string().contains("the site ct"), "{error}");
        assert!(claim("ct", 1).is_ok());
        assert!(claim("ct", 2).is_ok() && claim("cu", 1).is_ok());

        let ct = SiteCode::parse("ct").unwrap();
        assert!(claims.claim(&ct, Family::Ipv4, Err(error)).is_err());
        assert!(claim("cu", 2).is_err(), "one failure frees nothing");
        claims.release(&ct, Family::Ipv4);
        assert!(claim("cu", 2).is_ok());
    }
}
