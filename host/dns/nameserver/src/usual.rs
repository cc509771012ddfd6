//! A zero-copy parser for the queries that resolvers usually send: one question of class IN, and optionally an OPT
//! record with a client subnet or a cookie. Any other packet, including malformed ones and transfer requests, is left
//! to `respond`.

use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;

use crate::cookie::{self, Cookie, CookieOption};
use crate::respond::{COMPACT_OK, HEADER, OFFERED, SMALLEST};

/// The start of an OPT record: the root name and the type OPT (RFC 6891 §6.1.2).
const OPT: [u8; 3] = [0, 0, 41];
const SUBNET: [u8; 2] = [0, 8];
const COOKIE: [u8; 2] = cookie::COOKIE.to_be_bytes();
const CLASS_IN: [u8; 2] = [0, 1];
const TRANSFERS: [[u8; 2]; 2] = [[0, 251], [0, 252]];
/// The mask for QR and OPCODE in the third byte of a DNS header. If any of these bits is set, the message is not a
/// standard query.
const NOT_A_QUERY: u8 = 0xf8;
const RECURSION_DESIRED: u8 = 0x01;
/// The bit CD in a header's fourth byte. A response repeats it (RFC 4035 §3.1.6).
const CHECKING_DISABLED: u8 = 0x10;
const DNSSEC_OK: u8 = 0x80;
const LONGEST_LABEL: u8 = 63;

/// An ordinary query that the fast path can answer: one question of class IN, and optionally a client subnet or a
/// cookie.
pub(crate) struct Usual<'a> {
    header: &'a [u8; HEADER],
    /// The queried name in wire format, in the client's spelling.
    name: &'a [u8],
    rtype: [u8; 2],
    opt: Option<Opt<'a>>,
}

struct Opt<'a> {
    payload: u16,
    /// The EDNS flags that the response repeats: DO, and CO if DO is set.
    flags: u8,
    /// The raw data of the client subnet option, and the network that it names.
    subnet: Option<(&'a [u8], IpNet)>,
    cookie: Option<CookieOption<'a>>,
}

impl<'a> Usual<'a> {
    pub(crate) fn read(packet: &'a [u8]) -> Option<Self> {
        let (header, rest) = packet.split_first_chunk::<HEADER>()?;
        let &[_, _, flags, _, 0, 1, 0, 0, 0, 0, 0, additionals] = header else {
            return None;
        };
        let mut end = 0;
        while let length @ 1.. = *rest.get(end).filter(|it| **it <= LONGEST_LABEL)? {
            end += 1 + usize::from(length);
        }
        let (name, rest) = rest.split_at(end + 1);
        let (&rtype, rest) = rest.split_first_chunk()?;
        let opt = match (additionals, rest.strip_prefix(&CLASS_IN)?) {
            (0, []) => None,
            (1, record) => Some(Opt::read(record)?),
            _ => return None,
        };
        (flags & NOT_A_QUERY == 0 && !TRANSFERS.contains(&rtype)).then_some(Self {
            header,
            name,
            rtype,
            opt,
        })
    }

    /// Appends the key for the response cache: this query with its name in lower case, and without ID or EDNS options.
    /// It has an OPT record only if the client asks for signatures.
    pub(crate) fn write_bare(&self, out: &mut Vec<u8>) {
        let flags = self.opt.as_ref().map_or(0, |opt| opt.flags);
        out.extend([0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, u8::from(flags != 0)]);
        // Lower-casing the whole name is safe, because a label's length byte is smaller than any letter.
        out.extend(self.name.iter().map(u8::to_ascii_lowercase));
        out.extend(self.rtype);
        out.extend(CLASS_IN);
        if flags != 0 {
            write_opt(out, flags, 0);
        }
    }

    pub(crate) fn cookie(&self) -> Option<CookieOption<'a>> {
        self.opt.as_ref()?.cookie
    }

    /// The client's address: that of the query's EDNS client subnet option if it has one, and otherwise the packet's
    /// `source`.
    pub(crate) fn client(&self, source: IpAddr) -> IpAddr {
        let subnet = self.opt.as_ref().and_then(|opt| opt.subnet);
        subnet.map_or(source.to_canonical(), |(_, network)| network.addr())
    }

    /// The longest response that both the client and the server allow.
    pub(crate) fn longest(&self, of_server: u16) -> usize {
        let of_client = self.opt.as_ref().map_or(SMALLEST, |opt| opt.payload);
        of_client.min(of_server).max(SMALLEST).into()
    }

    /// Adapts a cached response to this client's query: sets the ID, flags and EDNS options, and the letter case of the
    /// queried name. Owner names are compression pointers to the question, so they get the same case.
    pub(crate) fn adapt(
        &self,
        response: &mut Vec<u8>,
        scope: u8,
        cookie: Option<Cookie>,
    ) -> Option<()> {
        let (header, rest) = response.split_first_chunk_mut::<HEADER>()?;
        header[..2].copy_from_slice(&self.header[..2]);
        header[2] |= self.header[2] & RECURSION_DESIRED;
        header[3] |= self.header[3] & CHECKING_DISABLED;
        rest.get_mut(..self.name.len())?.copy_from_slice(self.name);
        let Some(opt) = &self.opt else {
            return Some(());
        };
        header[HEADER - 1] = header[HEADER - 1].checked_add(1)?;
        // The lengths fit into a `u8`: each option has a four-byte header and at most 24 bytes of data.
        let of_cookie = cookie.map_or(0, |it| 4 + it.data.len() as u8);
        let of_subnet = opt.subnet.map_or(0, |(data, _)| 4 + data.len() as u8);
        write_opt(response, opt.flags, of_cookie + of_subnet);
        if let Some(cookie) = cookie {
            response.extend([COOKIE, [0, of_cookie - 4]].as_flattened());
            response.extend(cookie.data);
        }
        if let Some((data, _)) = opt.subnet {
            response.extend([SUBNET, [0, of_subnet - 4]].as_flattened());
            response.extend(data[..3].iter().chain([&scope]).chain(&data[4..]));
        }
        Some(())
    }
}

impl<'a> Opt<'a> {
    fn read(record: &'a [u8]) -> Option<Self> {
        let (&payload, rest) = record.strip_prefix(&OPT)?.split_first_chunk()?;
        let (&[0, 0, flags, _], rest) = rest.split_first_chunk()? else {
            return None;
        };
        let (mut options, []) = counted(rest)? else {
            return None;
        };
        let (mut subnet, mut cookie) = (None, None);
        while !options.is_empty() {
            let (&code, rest) = options.split_first_chunk()?;
            let (data, rest) = counted(rest)?;
            match code {
                SUBNET if subnet.is_none() => subnet = Some((data, network(data)?)),
                COOKIE if cookie.is_none() => cookie = Some(CookieOption::read(data)?),
                _ => return None,
            }
            options = rest;
        }
        let payload = u16::from_be_bytes(payload);
        let flags = match flags & DNSSEC_OK {
            0 => 0,
            _ => flags & (DNSSEC_OK | COMPACT_OK.to_be_bytes()[0]),
        };
        Some(Self { payload, flags, subnet, cookie })
    }
}

/// Appends an EDNS OPT record without its options. The caller appends the options afterwards, and `length` is their
/// size in bytes.
fn write_opt(out: &mut Vec<u8>, flags: u8, length: u8) {
    out.extend(OPT);
    out.extend(OFFERED.to_be_bytes());
    out.extend([0, 0, flags, 0, 0, length]);
}

/// Splits off a field that is prefixed with its 16-bit length. Returns the field and the remaining bytes.
fn counted(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (&length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u16::from_be_bytes(length).into())
}

/// The network of a client subnet (RFC 7871 §6).
fn network(data: &[u8]) -> Option<IpNet> {
    let (&[0, family, prefix @ 1..=128, 0], given) = data.split_first_chunk()? else {
        return None;
    };
    let mut octets = [0; 16];
    octets.get_mut(..given.len())?.copy_from_slice(given);
    let address = match family {
        1 => Ipv4Addr::from(*octets.first_chunk::<4>()?).into(),
        2 => IpAddr::from(octets),
        _ => return None,
    };
    let network = IpNet::new(address, prefix).ok()?;
    let is_exact = given.len() == usize::from(prefix.div_ceil(8)) && network.trunc() == network;
    (is_exact && address.to_canonical() == address).then_some(network)
}
