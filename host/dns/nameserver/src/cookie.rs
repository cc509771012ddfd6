//! DNS cookies (RFC 7873), in the form of RFC 9018. A client that returns the server's cookie has received an earlier
//! response, so its address is not forged, and its rate need not be limited.

use std::hash::Hasher as _;
use std::net::IpAddr;

use portolan_consensus::ClusterKey;
use siphasher::sip::SipHasher24;

/// The EDNS option code of a DNS cookie.
pub(crate) const COOKIE: u16 = 10;
/// The first four bytes of a DNS server cookie: its version, and three reserved bytes.
const VERSION: [u8; 4] = [1, 0, 0, 0];
/// A cookie is valid for an hour, and may come from a member whose clock is five minutes ahead (RFC 9018 §4.3).
const VALID_AGES: std::ops::RangeInclusive<i32> = -300..=3_600;
/// The age in seconds from which a client's server cookie is replaced with a new one.
const RENEWED_AT: i32 = 1_800;

/// The cookie option of a query: the client cookie, and optionally a server cookie.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CookieOption<'a> {
    client: &'a [u8; 8],
    server: &'a [u8],
}

impl<'a> CookieOption<'a> {
    /// Parses the cookie option. `None` if it is malformed: the response is then FORMERR (RFC 7873 §5.2.2).
    pub(crate) fn read(data: &'a [u8]) -> Option<Self> {
        let (client, server) = data.split_first_chunk()?;
        matches!(server.len(), 0 | 8..=32).then_some(Self { client, server })
    }

    pub(crate) fn has_servers(self) -> bool {
        !self.server.is_empty()
    }
}

/// The result of checking a query's DNS cookie.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Cookie {
    /// The data of the EDNS cookie option in the response: the client cookie followed by the server cookie.
    pub(crate) data: [u8; 24],
    /// Whether the query has returned a valid cookie that a member of this Raft group issued.
    pub(crate) is_valid: bool,
}

/// The secrets for DNS cookies. New cookies use the first. The others are also accepted, during a rotation of the
/// cluster key.
#[derive(Default)]
pub(crate) struct Cookies(Vec<[u8; 16]>);

impl Cookies {
    /// Derives the secrets for DNS cookies from the cluster key. All members get the same secrets, so any member
    /// accepts a client's cookie, even if the members share one anycast address.
    pub(crate) fn derive(cluster: &ClusterKey) -> Self {
        let secret = |id| {
            let derived = cluster.only(&[id])?.sign("nameserver/cookies", &[]);
            derived.first_chunk().copied()
        };
        Self(cluster.ids().into_iter().filter_map(secret).collect())
    }

    /// Verifies a query's cookie, and returns the cookie for the response. `None` if there is no secret. `now` is in
    /// seconds since 1970.
    pub(crate) fn answer(
        &self,
        option: CookieOption<'_>,
        source: IpAddr,
        now: u32,
    ) -> Option<Cookie> {
        let own = self.0.first()?;
        let mut data = [0; 24];
        data[..8].copy_from_slice(option.client);
        let mut is_valid = false;
        if let &[1, _, _, _, a, b, c, d, ref rest @ ..] = option.server
            && let Ok(given) = rest.try_into().map(u64::from_le_bytes)
        {
            data[8..].copy_from_slice(option.server);
            let age = now.wrapping_sub(u32::from_be_bytes([a, b, c, d])).cast_signed();
            // Compare the hashes as integers, which takes constant time.
            let has_made = |secret| hash(secret, &data, source) == given;
            let maker = self.0.iter().position(has_made);
            is_valid = maker.is_some() && VALID_AGES.contains(&age);
            if is_valid && maker == Some(0) && age < RENEWED_AT {
                return Some(Cookie { data, is_valid });
            }
        }
        data[8..12].copy_from_slice(&VERSION);
        data[12..16].copy_from_slice(&now.to_be_bytes());
        let hash = hash(own, &data, source);
        data[16..].copy_from_slice(&hash.to_le_bytes());
        Some(Cookie { data, is_valid })
    }
}

/// The hash at the end of a server cookie. It covers the preceding octets and the client's address (RFC 9018 §4.4).
fn hash(secret: &[u8; 16], data: &[u8; 24], source: IpAddr) -> u64 {
    let mut hasher = SipHasher24::new_with_key(secret);
    hasher.write(&data[..16]);
    match source.to_canonical() {
        IpAddr::V4(address) => hasher.write(&address.octets()),
        IpAddr::V6(address) => hasher.write(&address.octets()),
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: [u8; 8] = 0x2464_c4ab_cf10_c957_u64.to_be_bytes();

    fn ask(cookies: &Cookies, data: &[u8], source: &str, now: u32) -> Cookie {
        let option = CookieOption::read(data).unwrap();
        cookies.answer(option, source.parse().unwrap(), now).unwrap()
    }

    /// The first two exchanges in this test are the examples of RFC 9018, appendix A.
    #[test]
    fn a_cookie_is_valid_for_its_client_for_an_hour() {
        let cookies = Cookies(vec![0xe5e9_73e5_a6b2_a43f_48e7_dc84_9e37_bfcf_u128.to_be_bytes()]);
        let (source, then) = ("198.51.100.100", 1_559_731_985);
        let first = ask(&cookies, &CLIENT, source, then);
        assert_eq!(first.data[8..], 0x0100_0000_5cf7_9f11_1f81_30c3_eee2_9480_u128.to_be_bytes());
        let renewed = ask(&cookies, &first.data, source, then + 2_400);
        assert_eq!(renewed.data[8..], 0x0100_0000_5cf7_a871_d4a5_64a1_442a_ca77_u128.to_be_bytes());
        assert!(!first.is_valid && renewed.is_valid);

        assert_eq!(ask(&cookies, &first.data, source, then + 60).data, first.data);
        for (source, now) in
            [("198.51.100.101", then), (source, then + 3_601), (source, then - 301)]
        {
            assert!(!ask(&cookies, &first.data, source, now).is_valid, "{source} {now}");
        }
        for at in 0..first.data.len() {
            let mut changed = first.data;
            changed[at] ^= 1;
            assert!(!ask(&cookies, &changed, source, then).is_valid, "{at}");
        }
    }

    #[test]
    fn a_cookie_outlasts_the_switch_to_a_new_cluster_key_and_is_replaced() {
        let (old, new) = (ClusterKey::random(), ClusterKey::random());
        let at = |key: &ClusterKey, data: &[u8]| ask(&Cookies::derive(key), data, "::1", 1_000);
        let before = at(&old, &CLIENT).data;
        let during = at(&new.and(&old), &before);
        assert!(during.is_valid && at(&new, &during.data).is_valid);
        assert!(!at(&new, &before).is_valid);
    }
}
