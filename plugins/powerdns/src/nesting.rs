//! The order in which the lines' networks are tried, so that the longest prefix wins. Pure.

use std::net::IpAddr;

/// An IP network that the provider's settings assign to a DNS line.
pub(crate) struct Network<'a> {
    line: &'a str,
    text: &'a str,
    is_ipv6: bool,
    /// The network's first and last address. An IPv4 address is stored in the highest bits.
    first: u128,
    last: u128,
}

impl<'a> Network<'a> {
    /// Parses `192.0.2.0/24` or `2001:db8::/32`.
    pub(crate) fn parse(line: &'a str, text: &'a str) -> Option<Self> {
        let (address, length) = text.split_once('/')?;
        let (address, is_ipv6, most) = match address.parse().ok()? {
            IpAddr::V4(address) => (u128::from(address.to_bits()) << 96, false, 32),
            IpAddr::V6(address) => (address.to_bits(), true, 128),
        };
        let length = length.parse::<u8>().ok().filter(|length| *length <= most)?;
        let hosts = u128::MAX.checked_shr(length.into()).unwrap_or(0);
        Some(Self { line, text, is_ipv6, first: address & !hosts, last: address | hosts })
    }

    fn contains(&self, other: &Self) -> bool {
        self.is_ipv6 == other.is_ipv6 && self.first <= other.first && other.last <= self.last
    }
}

/// Returns an ISP line, followed by the broader lines that its clients fall back to, except `default`. Only the line's
/// code is used, so a country's continent is not included.
pub(crate) fn lineage(line: &str) -> Vec<&str> {
    const CHINA: &str = "country-CN";
    const OVERSEAS: &str = "OverSea";
    let words: Vec<&str> = line.split('-').collect();
    match words[..] {
        ["CT" | "CU" | "CMCC" | "CNEdu"] => vec![line, CHINA],
        [isp @ ("CT" | "CU" | "CMCC" | "CNEdu"), province] if province.len() == 2 => {
            vec![line, isp, CHINA]
        }
        ["country", "CN"] => vec![line],
        ["country" | "continent", _] => vec![line, OVERSEAS],
        _ => vec![line],
    }
}

/// A group of IP networks with the same ISP line and the same nesting depth. The depth grows when a network lies inside
/// a network of another line. A client's address can be matched against a whole group in one step.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) line: String,
    pub(crate) networks: Vec<String>,
}

/// Groups IP networks by nesting depth and ISP line. A network is one level deeper than its closest enclosing network,
/// if that is on another line. So the deepest group that contains an address has the line of the longest matching
/// prefix. A network listed for several lines belongs to the first. `networks` must be ordered by line, and the groups
/// keep that order.
pub(crate) fn by_depth(networks: &[Network<'_>]) -> Vec<Vec<Group>> {
    let mut order: Vec<usize> = (0..networks.len()).collect();
    order.sort_unstable_by_key(|&index| {
        let network = &networks[index];
        (network.is_ipv6, network.first, !network.last, index)
    });
    let mut depths = vec![None; networks.len()];
    let mut around: Vec<(&Network<'_>, usize)> = Vec::new();
    for index in order {
        let network = &networks[index];
        while around.pop_if(|(outer, _)| !outer.contains(network)).is_some() {}
        let depth = match around.last() {
            None => 0,
            Some(&(outer, depth)) if outer.line == network.line => depth,
            Some(&(outer, _)) if network.contains(outer) => continue,
            Some(&(_, depth)) => depth + 1,
        };
        depths[index] = Some(depth);
        around.push((network, depth));
    }
    let mut levels: Vec<Vec<Group>> = Vec::new();
    for (network, depth) in networks.iter().zip(depths) {
        let Some(depth) = depth else { continue };
        levels.resize_with(levels.len().max(depth + 1), Vec::new);
        let (level, text) = (&mut levels[depth], network.text.to_owned());
        match level.last_mut().filter(|group| group.line == network.line) {
            Some(group) => group.networks.push(text),
            None => level.push(Group { line: network.line.to_owned(), networks: vec![text] }),
        }
    }
    levels
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks every way of assigning the seven /29, /30 and /31 networks within a block of eight addresses to one of
    /// three ISP lines, or to none.
    #[test]
    fn the_deepest_group_is_on_the_line_of_the_longest_prefix() {
        let texts = ["0/29", "0/30", "4/30", "0/31", "2/31", "4/31", "6/31"]
            .map(|it| format!("192.0.2.{it}"));
        for choice in 0..4_usize.pow(7) {
            let mut networks = Vec::new();
            for (number, line) in ["a", "b", "c"].into_iter().enumerate() {
                let own = (0..7).filter(|place| (choice >> (2 * place)) & 3 == number);
                networks.extend(own.map(|place| Network::parse(line, &texts[place]).unwrap()));
            }
            let levels = by_depth(&networks);
            for client in &texts[3..] {
                let client = Network::parse("", client).unwrap();
                let matching = networks.iter().filter(|it| it.contains(&client));
                let longest = matching.min_by_key(|it| it.last - it.first);
                let has = |text: &String| Network::parse("", text).unwrap().contains(&client);
                let mut groups = levels.iter().rev().flatten();
                let first = groups.find(|group| group.networks.iter().any(has));
                assert_eq!(first.map(|it| it.line.as_str()), longest.map(|it| it.line));
            }
        }
    }

    #[test]
    fn a_network_of_two_lines_stays_with_the_first_and_families_do_not_nest() {
        let networks = [("a", "0.0.0.0/0"), ("b", "10.0.0.1/0"), ("c", "::/0")];
        let networks = networks.map(|(line, text)| Network::parse(line, text).unwrap());
        let levels = by_depth(&networks);
        let lines: Vec<&str> = levels[0].iter().map(|it| it.line.as_str()).collect();
        assert_eq!((levels.len(), lines), (1, vec!["a", "c"]));
    }
}
