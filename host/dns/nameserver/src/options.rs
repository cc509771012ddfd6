//! The server's options.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::lines_file::Source;
use crate::listen::Listen;
use portolan_networks::line_code;

/// The DNS server's options. Each number is a count or has its unit in its name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The addresses for queries over UDP and TCP; if none, the server is off. Port 0 picks a free
    /// port.
    pub listen: Option<Listen>,
    /// A text file that assigns networks to lines, with one `<line code> <network>` per line, such
    /// as `CT 203.0.113.0/24`. It is read again whenever it changes. Without a file every client is
    /// on the line `default`.
    pub lines: Option<PathBuf>,
    /// By line code: files that list only the networks of that ISP line, as public lists do.
    pub line_files: BTreeMap<String, Paths>,
    /// The directory in which the last good version of each lines file is kept across restarts. The daemon sets it.
    #[serde(skip)]
    pub data: Option<PathBuf>,
    /// Networks that may transfer zones (AXFR). None by default.
    pub transfer: Vec<IpNet>,
    /// Secondaries that are notified of new serials (NOTIFY).
    pub notify: Vec<SocketAddr>,
    /// The longest response over UDP in bytes, 512 to 4096. A longer one is truncated, and the
    /// client retries over TCP. 1232 passes every network without fragmentation (DNS flag day
    /// 2020).
    pub udp_bytes: u16,
    /// The maximum number of open TCP connections. A further connection replaces the one that has been idle for
    /// longest.
    pub tcp_connections: usize,
    /// How long a TCP connection may be idle or take for one message. Milliseconds.
    pub tcp_idle_ms: u64,
    /// Response rate limiting.
    pub rate: RateOptions,
}

/// One file, or several.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "a path, or a list of paths")]
pub enum Paths {
    /// A single file.
    One(PathBuf),
    /// Several files, such as one for each address family.
    Several(Vec<PathBuf>),
}

/// Response rate limiting, so that the server cannot be used for reflection attacks. Responses over
/// TCP are not limited, because their source cannot be forged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RateOptions {
    /// Similar answers (same kind, same name) per second to one client network; 0 for no limit. A
    /// resolver repeats a question only when the TTL has expired, so it gets few similar answers.
    pub answers_per_second: u32,
    /// The burst of answers that a client network may get before the rate limit applies, as a number of seconds' worth
    /// of `answers_per_second`.
    pub burst_seconds: u32,
    /// Every n-th answer over the limit is sent truncated, so that real clients can retry over TCP.
    /// The others are dropped. 0 drops all.
    pub slip: u32,
    /// The prefix length of one IPv4 client network, in bits.
    pub ipv4_prefix: u8,
    /// The prefix length of one IPv6 client network, in bits.
    pub ipv6_prefix: u8,
    /// Networks without a limit. Loopback is limited too, unless it is listed here.
    pub exempt: Vec<IpNet>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            listen: None,
            lines: None,
            line_files: BTreeMap::new(),
            data: None,
            transfer: Vec::new(),
            notify: Vec::new(),
            udp_bytes: 1232,
            tcp_connections: 256,
            tcp_idle_ms: 10_000,
            rate: RateOptions::default(),
        }
    }
}

impl Default for RateOptions {
    fn default() -> Self {
        Self {
            answers_per_second: 50,
            burst_seconds: 2,
            slip: 2,
            ipv4_prefix: 24,
            ipv6_prefix: 56,
            exempt: Vec::new(),
        }
    }
}

impl Options {
    /// All files that assign networks to ISP lines, in their order of precedence.
    pub(crate) fn lines_files(&self) -> Result<Vec<Source>, String> {
        let mut sources: Vec<Source> = self.lines.iter().map(|it| (it.clone(), None)).collect();
        for (code, paths) in &self.line_files {
            let line = line_code(code).map_err(|reason| format!("line_files: {reason}"))?;
            let paths = match paths {
                Paths::One(path) => std::slice::from_ref(path),
                Paths::Several(paths) => paths,
            };
            sources.extend(paths.iter().map(|path| (path.clone(), Some(line.clone()))));
        }
        Ok(sources)
    }

    /// Checks the rules that the types cannot express.
    pub(crate) fn check(&self) -> Result<(), String> {
        if !(512..=4096).contains(&self.udp_bytes) {
            return Err(format!("udp_bytes is {}; write 512 to 4096", self.udp_bytes));
        }
        let positive = [
            ("tcp_connections", self.tcp_connections > 0),
            ("tcp_idle_ms", self.tcp_idle_ms > 0),
            ("rate.burst_seconds", self.rate.burst_seconds > 0),
        ];
        if let Some((name, _)) = positive.iter().find(|(_, good)| !good) {
            return Err(format!("{name} is 0; write 1 or more"));
        }
        let prefixes = [
            ("rate.ipv4_prefix", self.rate.ipv4_prefix, 32),
            ("rate.ipv6_prefix", self.rate.ipv6_prefix, 128),
        ];
        match prefixes.iter().find(|(_, bits, most)| bits > most) {
            Some((name, bits, most)) => Err(format!("{name} is {bits}; write 0 to {most}")),
            None => Ok(()),
        }
    }
}
