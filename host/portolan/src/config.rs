//! The daemon's options and the rules among them.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use portolan_access::AccessOptions;
use portolan_alerts::SendOptions;
use portolan_api::{AddressError, HostName, NoHost, check_address};
use portolan_backup::BackupOptions;
use portolan_consensus::{
    BadCode, Invitation, Limits, MemberId, RaftOptions, StartMode, Tls, TlsOptions,
};
use portolan_health::{DetectOptions, ProbeOptions};
use portolan_keyring::KeyOptions;
use portolan_nameserver::Options as NameserverOptions;
use portolan_plugins::TrustMode;
use portolan_sandbox::{PublicKey, SandboxOptions};
use portolan_sentinel::{SentinelOptionError, SentinelOptions};
use portolan_shards::ShardsOptions;
use portolan_steering::line_data::DownloadOptions;
use portolan_steering::{SteeringOptions, VerifyOptions};
use portolan_tls::TlsFiles;
use portolan_trace::{ExportError, TraceOptions};
use serde::{Deserialize, Serialize};

pub use crate::contract_options::{ContractOptions, Secret, SecretError};
use crate::source::Source;
use crate::telemetry::{self, LogOptions};

/// The commented configuration file with all options at their defaults (`config show --default`).
pub const EXAMPLE: &str = include_str!("../../../examples/portolan.toml");

/// All options. `examples/portolan.toml` explains each.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The listen address of the API and of the members' protocol. Port 0 picks a free port.
    pub listen: SocketAddr,
    /// `host:port` at which other members and clients reach this one; by default the listen address.
    pub advertise: Option<String>,
    /// Host names, besides the group's addresses, under which clients reach this member.
    pub hosts: Vec<String>,
    /// The data directory; created if it does not exist.
    pub data: PathBuf,
    /// This member's id; by default the one in the data directory, or the next free one.
    pub id: Option<MemberId>,
    /// The directory of plugins, which are reloaded when they change.
    pub plugins: Option<PathBuf>,
    /// Whether a new version of a plugin runs only once an operator accepts it, or as soon as it is in the plugin
    /// directory.
    pub plugins_trust: TrustMode,
    /// The keys that are trusted to sign plugins.
    pub plugins_keys: Vec<PublicKey>,
    /// Whether a plugin must be signed with one of `plugins_keys` to run.
    pub plugins_require_signature: bool,
    /// An invitation, or members of the group to join, when the data directory is empty.
    pub join: Vec<String>,
    /// Wait for a group to add this member when the data directory is empty.
    pub standby: bool,
    /// Allow unencrypted connections beyond loopback, too.
    pub insecure: bool,
    /// The number of threads for the listener, Raft and the key-value store; 0 for half of the cores.
    pub store_threads: usize,
    /// Authentication and authorization of clients.
    pub access: AccessOptions,
    /// The operator's certificates.
    pub tls: TlsFiles,
    /// What is written to stderr.
    pub log: LogOptions,
    /// Where traces go.
    pub trace: TraceOptions,
    /// Raft's timing and the bounds of log and checkpoint.
    pub raft: RaftOptions,
    /// Limits on what clients store.
    pub limits: Limits,
    /// Automatic backups.
    pub backup: BackupOptions,
    /// The rotation of the cluster key.
    pub key: KeyOptions,
    /// The plugin sandbox.
    pub sandbox: SandboxOptions,
    /// The supervision of sharded clusters.
    pub shards: ShardsOptions,
    /// The port for clients of Redis Sentinel.
    pub sentinel: SentinelOptions,
    /// The secret that other DNS nodes must send to the API `/v1`. That API is compatible with CocoaSyncer, an earlier
    /// DNS failover tool.
    pub contract: ContractOptions,
    /// DNS steering.
    pub steering: SteeringOptions,
    /// The comparison of what name servers answer with the desired records.
    pub verify: VerifyOptions,
    /// Limits on the health checks of sites and services.
    pub checks: ProbeOptions,
    /// The detection of the public addresses of this member's site.
    pub addresses: DetectOptions,
    /// The delivery of messages to webhooks.
    pub notify: SendOptions,
    /// The downloads of the lists that map client networks to ISP lines.
    pub downloads: DownloadOptions,
    /// The embedded DNS server.
    pub dns: NameserverOptions,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 8420)),
            advertise: None,
            hosts: Vec::new(),
            data: PathBuf::from("./portolan-data"),
            id: None,
            plugins: None,
            plugins_trust: TrustMode::default(),
            plugins_keys: Vec::new(),
            plugins_require_signature: false,
            join: Vec::new(),
            standby: false,
            insecure: false,
            store_threads: 0,
            access: AccessOptions::default(),
            tls: TlsFiles::default(),
            log: LogOptions::default(),
            trace: TraceOptions::default(),
            raft: RaftOptions::default(),
            limits: Limits::default(),
            backup: BackupOptions::default(),
            key: KeyOptions::default(),
            sandbox: SandboxOptions::default(),
            shards: ShardsOptions::default(),
            sentinel: SentinelOptions::default(),
            contract: ContractOptions::default(),
            steering: SteeringOptions::default(),
            verify: VerifyOptions::default(),
            checks: ProbeOptions::default(),
            addresses: DetectOptions::default(),
            notify: SendOptions::default(),
            downloads: DownloadOptions::default(),
            dns: NameserverOptions::default(),
        }
    }
}

impl Config {
    /// Checks the rules that the types of the options do not express.
    pub fn check(&self) -> Result<(), ConfigError> {
        match &self.advertise {
            Some(address) => {
                check_address(address).map_err(ConfigError::address("advertise"))?;
            }
            None if self.listen.ip().is_unspecified() => {
                return Err(ConfigError::AdvertiseNeeded { listen: self.listen });
            }
            None => {}
        }
        self.start_mode()?;
        self.host_names()?;
        self.check_tls()?;
        if self.id == Some(0) {
            return Err(ConfigError::IdZero);
        }
        if self.contract.secret.is_some() && self.contract.secret_file.is_some() {
            return Err(ConfigError::SecretTwice);
        }
        if self.plugins_require_signature && self.plugins_keys.is_empty() {
            return Err(ConfigError::NobodySigns);
        }
        self.verify.check().map_err(ConfigError::VerifyZero)?;
        self.sentinel.check()?;
        self.access.oidc.check()?;
        if let Some(address) = &self.sentinel.advertise {
            check_address(address).map_err(ConfigError::address("sentinel.advertise"))?;
        }
        self.trace.url()?;
        telemetry::filter(&self.log.level).map_err(|error| ConfigError::LogLevel {
            level: self.log.level.clone(),
            reason: error.to_string(),
        })?;
        Ok(())
    }

    fn check_tls(&self) -> Result<(), ConfigError> {
        let tls = &self.tls;
        if tls.certificate.is_some() != tls.key.is_some() {
            return Err(ConfigError::HalfACertificate);
        }
        match (&tls.member_certificate, &tls.member_key, &tls.member_ca) {
            (_, _, Some(_)) if self.lets_all_in() => Err(ConfigError::MembersInClear),
            (None, None, _) | (Some(_), Some(_), Some(_)) => Ok(()),
            _ => Err(ConfigError::HalfAMemberCertificate),
        }
    }

    /// What to do with an empty data directory.
    pub(crate) fn start_mode(&self) -> Result<StartMode, ConfigError> {
        if self.standby && !self.join.is_empty() {
            return Err(ConfigError::JoinAndStandby);
        }
        let is_invitation = |text: &String| text.trim().starts_with(Invitation::PREFIX);
        match &self.join[..] {
            [] if self.standby => Ok(StartMode::Standby),
            [] => Ok(StartMode::Bootstrap),
            [invitation] if is_invitation(invitation) => {
                let invitation: Invitation = invitation.parse().map_err(ConfigError::Invitation)?;
                Ok(StartMode::Invited(invitation))
            }
            several if several.iter().any(is_invitation) => Err(ConfigError::OneInvitation),
            addresses => {
                for address in addresses {
                    check_address(address).map_err(ConfigError::address("join"))?;
                }
                Ok(StartMode::Join(addresses.to_vec()))
            }
        }
    }

    /// Whether the listener serves plain HTTP: it is on loopback, or `insecure` is set.
    pub(crate) fn is_open(&self) -> bool {
        self.is_open_at(self.listen)
    }

    /// Whether a listener at this address may serve without TLS.
    pub(crate) fn is_open_at(&self, listen: SocketAddr) -> bool {
        self.insecure || listen.ip().to_canonical().is_loopback()
    }

    /// Whether every client without credentials is an administrator. Only then may members talk to each other without
    /// TLS. Their protocol can read and change everything, so without TLS it would bypass authentication.
    pub(crate) fn lets_all_in(&self) -> bool {
        self.is_open() && !self.access.required
    }

    /// Creates the member's TLS state, without certificates yet, but with the names at which clients reach its
    /// listeners.
    pub(crate) fn certificates(&self) -> Result<Tls, ConfigError> {
        let mut listeners = vec![self.listen.ip()];
        listeners.extend(self.sentinel.listen.map(|it| it.ip()));
        listeners.retain(|ip| !ip.is_unspecified());
        listeners.dedup();
        let mut hosts = self.host_names()?;
        if let Some(address) = &self.sentinel.advertise {
            hosts.push(address.parse().map_err(ConfigError::Host)?);
        }
        let names = listeners.iter().map(ToString::to_string);
        let names = names.chain(hosts.iter().map(HostName::host));
        Ok(Tls::new(TlsOptions {
            insecure: self.insecure,
            certified_members: self.access.required,
            names: names.collect(),
        }))
    }

    /// The option `hosts`, parsed.
    pub(crate) fn host_names(&self) -> Result<Vec<HostName>, ConfigError> {
        let names = self.hosts.iter().map(|name| name.parse());
        names.collect::<Result<_, NoHost>>().map_err(ConfigError::Host)
    }
}

/// What is wrong with the configuration, and where.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// The file is not TOML, or an option in it is of the wrong type.
    #[error("{}:{line}:{column}: {reason}", path.display())]
    File {
        /// The path of the configuration file.
        path: PathBuf,
        /// The line number, from 1.
        line: usize,
        /// The column number, from 1.
        column: usize,
        /// What is wrong there.
        reason: String,
    },
    /// The file has an option that does not exist.
    #[error("{}:{line}: there is no option \"{key}\"; the nearest is \"{nearest}\"", path.display())]
    UnknownKey {
        /// The file.
        path: PathBuf,
        /// The line number, from 1.
        line: usize,
        /// The key, with its section.
        key: String,
        /// The known option whose name is nearest.
        nearest: String,
    },
    /// A variable's or a flag's value is of the wrong type.
    #[error("{source_}: {reason}")]
    Value {
        /// The environment variable or command-line flag that has the invalid value.
        source_: Source,
        /// What is wrong with its value.
        reason: String,
    },
    /// The listen address is unspecified (`0.0.0.0`, `[::]`), and no address is advertised.
    #[error(
        "listen = \"{listen}\" names no address that other members can dial: set one with --advertise \
         HOST:PORT"
    )]
    AdvertiseNeeded {
        /// The listen address, which other members cannot dial.
        listen: SocketAddr,
    },
    /// An address is not of the form `host:port`.
    #[error("{option}: {reason}")]
    Address {
        /// The option.
        option: &'static str,
        /// What is wrong with the address.
        reason: AddressError,
    },
    /// An entry of `hosts` is not a valid host name or address.
    #[error("hosts: {0}")]
    Host(NoHost),
    /// Both `join` and `standby` are set.
    #[error(
        "join and standby exclude one another: a standby waits for a group to add it, --join asks one"
    )]
    JoinAndStandby,
    /// An entry of `join` begins like an invitation, but is not a valid one.
    #[error("join: {0}")]
    Invitation(BadCode),
    /// The `join` option lists an invitation code together with other entries. An invitation must be its only entry.
    #[error("join takes one invitation and nothing else: it has the addresses of the group")]
    OneInvitation,
    /// Only one of `tls.certificate` and `tls.key` is set.
    #[error("tls.certificate and tls.key belong together: set both, or neither to use the group's")]
    HalfACertificate,
    /// Only one of `tls.member_certificate` and `tls.member_key` is set, or both are set without `tls.member_ca`.
    #[error("tls.member_certificate and tls.member_key belong together, and need tls.member_ca")]
    HalfAMemberCertificate,
    /// `tls.member_ca` is set, but the members talk without TLS, so it would have no effect.
    #[error(
        "tls.member_ca has no effect, because members speak in clear on loopback and with `insecure`: \
         set access.required = true, too"
    )]
    MembersInClear,
    /// Both `contract.secret` and `contract.secret_file` are set.
    #[error(
        "contract.secret and contract.secret_file exclude one another: keep the file, and take the secret \
         out of the configuration"
    )]
    SecretTwice,
    /// `plugins_require_signature` is set without any `plugins_keys`, so no plugin could run.
    #[error(
        "plugins_require_signature needs public keys in plugins_keys; `portolan plugin keygen` makes one"
    )]
    NobodySigns,
    /// An option of `[verify]` that must be positive is 0.
    #[error("verify.{0} is 0; write 1 or more, or switch verification off in the provider")]
    VerifyZero(&'static str),
    /// `id` is 0, but member ids start at 1.
    #[error("id = 0 is not a member id; they start at 1")]
    IdZero,
    /// An option of `[access]` is wrong.
    #[error(transparent)]
    Access(#[from] portolan_access::OptionError),
    /// An option of `[sentinel]` is wrong.
    #[error(transparent)]
    Sentinel(#[from] SentinelOptionError),
    /// An option of `[trace]` is wrong.
    #[error(transparent)]
    Trace(#[from] ExportError),
    /// The log level cannot be parsed.
    #[error(
        "log.level = \"{level}\" cannot be understood ({reason}); use error, warn, info, debug or trace, \
         or directives such as \"info,portolan_consensus=debug\""
    )]
    LogLevel {
        /// The configured log level.
        level: String,
        /// Why the log level cannot be parsed.
        reason: String,
    },
}

impl ConfigError {
    fn address(option: &'static str) -> impl Fn(AddressError) -> Self {
        move |reason| Self::Address { option, reason }
    }
}
