//! How a server is configured.

use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use super::authority::TLS_FILES;
use super::server::{BUS_OFFSET, DATA};
use super::{Flavour, NodeAuthority};
use crate::network::Network;

/// Acknowledged writes survive `kill -9`: they are in the append-only file, if not yet on the disk.
/// Replicas join without the delay in which a busy master waits for more of them.
const REDIS_SETTINGS: &[(&str, &str)] = &[
    ("appendonly", "yes"),
    ("appendfsync", "no"),
    ("save", ""),
    ("repl-diskless-sync-delay", "0"),
    ("enable-debug-command", "yes"),
];

/// A node small enough that dozens run at once. What bears on its data is left at the defaults of Kvrocks.
const KVROCKS_SETTINGS: &[(&str, &str)] = &[
    ("workers", "1"),
    ("maxclients", "300"),
    ("rocksdb.write_buffer_size", "8"),
    ("rocksdb.block_cache_size", "16"),
    ("rocksdb.max_open_files", "256"),
];

/// Whether a server has a configuration file, which decides what it remembers of `CONFIG SET` and `REPLICAOF`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigFile {
    /// All settings are arguments, and `CONFIG REWRITE` fails.
    Absent,
    /// Each start writes the file anew, as in a container.
    Regenerated,
    /// The first start writes the file, and from then on only the server changes it.
    Kept,
    /// The server cannot write its file. Permissions would not stop root, so the file has the longest possible name,
    /// which leaves no room for that of the temporary file.
    ReadOnly,
}

/// How a server is started.
#[derive(Debug, Clone)]
pub struct RedisOptions {
    /// Which server.
    pub flavour: Flavour,
    /// Whether in cluster mode.
    pub cluster: bool,
    /// The password for clients and among the servers.
    pub password: Option<String>,
    /// After this many milliseconds of silence the servers call another one down (`cluster-node-timeout`).
    /// Kvrocks has no such setting.
    pub node_timeout_ms: u64,
    /// Where it listens: 127.0.0.1, `::1`, or another address of loopback, as on a machine of its own.
    pub host: IpAddr,
    /// The network host to run on; `None` for this one. See [`Self::on`].
    pub at: Option<(Arc<Network>, u8)>,
    /// Which port; a free one unless given.
    pub port: Option<u16>,
    /// Where it gets its settings from.
    pub config_file: ConfigFile,
    /// The authority of its certificate, if its port speaks TLS.
    pub tls: Option<NodeAuthority>,
    /// Whether the harness leaves every setting that it does not need at the server's default.
    pub has_defaults: bool,
    /// Whether Valkey is conda-forge's build even without TLS. See [`Self::valkey_9_1_0`].
    pub is_from_conda: bool,
    /// More settings, which override those of the harness.
    pub settings: Vec<(&'static str, String)>,
}

impl RedisOptions {
    /// A server in cluster mode on a free port, without a password.
    pub fn new(flavour: Flavour) -> Self {
        Self {
            flavour,
            cluster: true,
            password: None,
            node_timeout_ms: 15_000,
            host: Ipv4Addr::LOCALHOST.into(),
            at: None,
            port: None,
            config_file: match flavour {
                Flavour::Kvrocks => ConfigFile::Regenerated,
                Flavour::Redis7 | Flavour::Redis8 | Flavour::Valkey9 => ConfigFile::Absent,
            },
            tls: None,
            has_defaults: false,
            is_from_conda: false,
            settings: vec![],
        }
    }

    /// A server in cluster mode as it is shipped. Redis then waits 5 s before it sends a replica its first copy.
    pub fn with_defaults(flavour: Flavour) -> Self {
        Self { has_defaults: true, ..Self::new(flavour) }
    }

    /// Valkey 9.1.0, which leaves large pipelines hanging after a pause of its writes. The usual 9.1.2 does not. A test
    /// asks [`lacks_valkey_with_tls`](super::lacks_valkey_with_tls) first.
    pub fn valkey_9_1_0() -> Self {
        Self { is_from_conda: true, ..Self::new(Flavour::Valkey9) }
    }

    /// A server outside cluster mode and without a configuration file: each time, it starts as a master.
    pub fn standalone(flavour: Flavour) -> Self {
        Self { cluster: false, config_file: ConfigFile::Absent, ..Self::new(flavour) }
    }

    /// A standalone Valkey that wakes seldom and keeps no files, so that thousands can share two cores.
    pub fn frugal() -> Self {
        Self::standalone(Flavour::Valkey9)
            .with("hz", "1")
            .with("maxclients", "100")
            .with("appendonly", "no")
            .with("repl-diskless-load", "swapdb")
    }

    /// Has a configuration file that keeps what `CONFIG REWRITE` writes.
    #[must_use]
    pub fn with_config_file(mut self) -> Self {
        self.config_file = ConfigFile::Kept;
        self
    }

    /// Speaks TLS with clients and other servers. Clients need a certificate, unless `tls-auth-clients` is `no`.
    #[must_use]
    pub fn with_tls(mut self, authority: &NodeAuthority) -> Self {
        self.tls = Some(authority.clone());
        self
    }

    /// Adds a line of the configuration, such as `use-rsid-psync yes`.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: &str) -> Self {
        self.settings.push((name, value.to_owned()));
        self
    }

    /// Requires a password.
    #[must_use]
    pub fn with_password(mut self, password: &str) -> Self {
        self.password = Some(password.to_owned());
        self
    }

    /// Runs on a host of a network, and listens at its address.
    #[must_use]
    pub fn on(mut self, network: &Arc<Network>, host: u8) -> Self {
        self.host = network.address(host).into();
        self.at = Some((Arc::clone(network), host));
        self
    }

    /// The command that starts the server. This writes its configuration and certificates into `home`.
    pub(super) fn command(&self, home: &Path, port: u16) -> Command {
        let settings = self.all_settings(home, port);
        let mut command = Command::new(match &self.tls {
            Some(authority) => {
                authority.certify(self.host, home);
                self.flavour.program_with_tls()
            }
            None if self.is_from_conda => self.flavour.program_with_tls(),
            None => self.flavour.program(),
        });
        if self.config_file == ConfigFile::Absent {
            for (name, value) in settings {
                command.arg(format!("--{name}")).arg(value);
            }
        } else {
            let file = match self.config_file {
                ConfigFile::ReadOnly => home.join("c".repeat(255)),
                _ => home.join("server.conf"),
            };
            if self.config_file != ConfigFile::Kept || !file.exists() {
                let line = |(name, value): &(&str, String)| match *name {
                    // This setting takes two words.
                    "replicaof" => format!("{name} {value}\n"),
                    _ => format!("{name} {value:?}\n"),
                };
                let text: String = settings.iter().map(line).collect();
                fs::write(&file, text).expect("write the configuration");
            }
            if self.flavour == Flavour::Kvrocks {
                command.arg("-c");
            }
            command.arg(file);
        }
        match &self.at {
            Some((network, host)) => network.on(*host, &command),
            None => command,
        }
    }

    /// Of two settings with one name, the later one counts.
    fn all_settings(&self, home: &Path, port: u16) -> Vec<(&'static str, String)> {
        let mut all = vec![];
        let mut set = |name: &'static str, value: &str| all.push((name, value.to_owned()));
        let host = self.host.to_string();
        set("dir", &home.join(DATA).to_string_lossy());
        set("bind", &host);
        if self.tls.is_some() {
            set("tls-port", &port.to_string());
            set("tls-replication", "yes");
            for (name, file) in TLS_FILES {
                set(name, &home.join(file).to_string_lossy());
            }
            if self.flavour == Flavour::Kvrocks {
                // Kvrocks cannot close its clear port. It has no cluster bus, so that port is free.
                set("port", &(port + BUS_OFFSET).to_string());
                // Over TLS 1.3, a replica of Kvrocks 2.14 may hang as it connects to its master.
                set("tls-protocols", "TLSv1.2");
            } else {
                set("port", "0");
                set("tls-cluster", "yes");
            }
        } else {
            set("port", &port.to_string());
        }
        set("cluster-enabled", if self.cluster { "yes" } else { "no" });
        if let Some(password) = &self.password {
            set("requirepass", password);
            set("masterauth", password);
        }
        if self.flavour == Flavour::Kvrocks {
            set("log-dir", "stdout");
        }
        let fixed = if self.has_defaults {
            &[]
        } else if self.flavour == Flavour::Kvrocks {
            KVROCKS_SETTINGS
        } else {
            // The others know a node by the address that it comes from.
            set("bind-source-addr", &host);
            set("cluster-node-timeout", &self.node_timeout_ms.to_string());
            if self.host != Ipv4Addr::LOCALHOST {
                set("protected-mode", "no");
            }
            REDIS_SETTINGS
        };
        for (name, value) in fixed {
            set(name, value);
        }
        all.extend(self.settings.iter().cloned());
        all
    }
}

impl Default for RedisOptions {
    fn default() -> Self {
        Self::new(Flavour::default())
    }
}
