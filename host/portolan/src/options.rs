//! The daemon's options that have a flag.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use toml::Value;

use crate::config::ConfigError;
use crate::layers::{CONFIG_VARIABLE, Flag, Loaded, load};
use crate::telemetry::LogFormat;

/// The daemon's configuration options that can also be set by a command-line flag.
#[derive(Debug, Default, Args)]
pub struct Options {
    /// The configuration file (TOML) [env: PORTOLAN_CONFIG]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// The address to listen on; port 0 picks a free port [default: 127.0.0.1:8420]
    #[arg(long, value_name = "IP:PORT")]
    pub listen: Option<SocketAddr>,
    /// The address at which other members and clients reach this one [default: the listen address]
    #[arg(long, value_name = "HOST:PORT")]
    pub advertise: Option<String>,
    /// The data directory [default: ./portolan-data]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// This member's id [default: the one in the data directory, or the next free one]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(1..))]
    pub id: Option<i64>,
    /// A directory of plugins to load, and to reload when they change
    #[arg(long, value_name = "DIR")]
    pub plugins: Option<PathBuf>,
    /// The address to answer DNS queries on, over UDP and TCP; can be repeated [default: none]
    #[arg(long, value_name = "IP:PORT", value_delimiter = ',')]
    pub dns_listen: Vec<SocketAddr>,
    /// The address to answer clients of Redis Sentinel on [default: none]
    #[arg(long, value_name = "IP:PORT")]
    pub sentinel_listen: Option<SocketAddr>,
    /// The line of this member's network, such as CT; its health checks then decide for that line [default: none]
    #[arg(long, value_name = "LINE")]
    pub line: Option<String>,
    /// An invitation from `portolan member invite`; or, over loopback and with --insecure, a member of the
    /// group to join, which may be given several times
    #[arg(long, value_name = "INVITATION", value_delimiter = ',')]
    pub join: Vec<String>,
    /// Start empty and wait for a group to add this member
    #[arg(long)]
    pub standby: bool,
    /// Allow plain HTTP beyond loopback and between members; use this only on a private network
    #[arg(long)]
    pub insecure: bool,
    /// The format of log lines [default: human]
    #[arg(long, value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
    /// The log level, or directives such as info,portolan_consensus=debug [default: info]
    #[arg(long, value_name = "LEVEL")]
    pub log_level: Option<String>,
}

impl Options {
    /// Loads the configuration from these flags, the environment and the file.
    pub fn load(&self) -> Result<Loaded, ConfigError> {
        // Skip variables that are not Unicode, which cannot set an option. The path of the configuration file is read
        // separately, because it need not be Unicode.
        let variables = std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        let from_variable =
            || std::env::var_os(CONFIG_VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from);
        let file = self.config.clone().or_else(from_variable);
        load(file.as_deref(), variables, self.flags())
    }

    /// The flags that were given.
    pub fn flags(&self) -> Vec<Flag> {
        let path = |path: &PathBuf| path.to_string_lossy().into_owned();
        let [listen, sentinel_listen] =
            [self.listen, self.sentinel_listen].map(|it| Some(it?.to_string()));
        let dns_listen =
            self.dns_listen.iter().map(ToString::to_string).reduce(|all, it| format!("{all},{it}"));
        let join = (!self.join.is_empty()).then(|| self.join.clone());
        let format = self.log_format.and_then(|it| it.to_possible_value());
        let format = format.as_ref().map(|it| it.get_name());
        let flags = [
            flag("listen", "--listen", listen),
            flag("advertise", "--advertise", self.advertise.clone()),
            flag("data", "--data", self.data.as_ref().map(path)),
            flag("id", "--id", self.id),
            flag("plugins", "--plugins", self.plugins.as_ref().map(path)),
            flag("dns.listen", "--dns-listen", dns_listen),
            flag("sentinel.listen", "--sentinel-listen", sentinel_listen),
            flag("steering.line", "--line", self.line.clone()),
            flag("join", "--join", join),
            flag("standby", "--standby", self.standby.then_some(true)),
            flag("insecure", "--insecure", self.insecure.then_some(true)),
            flag("log.format", "--log-format", format),
            flag("log.level", "--log-level", self.log_level.clone()),
        ];
        flags.into_iter().flatten().collect()
    }
}

/// The flag `name`, which sets the option at `path`, if it was given.
fn flag(path: &'static str, name: &'static str, value: Option<impl Into<Value>>) -> Option<Flag> {
    let value = value?.into();
    Some(Flag { path, name, value })
}
