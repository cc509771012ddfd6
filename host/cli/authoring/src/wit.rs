//! The WIT worlds, one for each kind of plugin, and `portolan plugin wit`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde_json::json;

use crate::error::AuthorError;
use crate::folder::{self, File, Files, files};
use crate::output::Output;

const MANUAL: Files = files!("wit": "README.md");
const NOTIFY: Files = files!("wit/notify-0.1.0": "notify.wit");
const NOTIFIERS: Files = files!("wit": "notifiers.md");

const SITE: Files = files!("wit/site-0.1.0": "resource.wit");
const SITE_RESOURCES: Files = files!("wit": "site-resources.md");
/// The WIT files of the shared package that all worlds import.
const IMPORTS: Files = files!("wit/dns-0.3.0":
    "deps/plugin-0.2.0/cache.wit", "deps/plugin-0.2.0/clock.wit", "deps/plugin-0.2.0/credentials.wit",
    "deps/plugin-0.2.0/dns-message.wit", "deps/plugin-0.2.0/http.wit", "deps/plugin-0.2.0/log.wit",
    "deps/plugin-0.2.0/settings.wit");

/// The kinds of plugin, each as its WIT world.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum World {
    /// A DNS service that lists, adds, updates and deletes single records
    RecordsProvider,
    /// A DNS service with record sets, batches or DNS messages
    DnsProvider,
    /// A policy that proposes which slots to move
    MigrationPolicy,
    /// A service that takes alarms, such as a chat or a pager
    Notifier,
    /// A policy that proposes which sites serve the lines of a service
    SteeringPolicy,
    /// Something that is active at one site and moves with it, such as a database
    SiteResource,
}

impl World {
    /// The world's identifier in a manifest.
    pub(crate) fn id(self) -> &'static str {
        match self {
            Self::RecordsProvider => "portolan:records/records-provider@0.4.0",
            Self::DnsProvider => "portolan:dns/dns-provider@0.3.0",
            Self::MigrationPolicy => "portolan:migration/migration-policy@0.3.0",
            Self::Notifier => "portolan:notify/notifier@0.1.0",
            Self::SteeringPolicy => "portolan:steering/steering-policy@0.1.0",
            Self::SiteResource => "portolan:site/site-resource@0.1.0",
        }
    }

    /// The world's WIT package with its `deps` folder, in the layout that binding generators expect, and the manual.
    pub(crate) fn files(self) -> Vec<File<'static>> {
        let own: Files = match self {
            Self::RecordsProvider => files!("wit/records-0.4.0": "records.wit"),
            Self::DnsProvider => files!("wit/dns-0.3.0": "provider.wit"),
            Self::MigrationPolicy => files!("wit/migration-0.3.0": "policy.wit"),
            Self::Notifier => return [NOTIFY, NOTIFIERS, IMPORTS, MANUAL].concat(),
            Self::SiteResource => return [SITE, SITE_RESOURCES, IMPORTS, MANUAL].concat(),
            Self::SteeringPolicy => files!("wit/steering-0.1.0": "policy.wit"),
        };
        [own, IMPORTS, MANUAL].concat()
    }
}

/// The flags of `portolan plugin wit`.
#[derive(Debug, Args)]
pub struct Wit {
    /// What the plugin implements
    #[arg(default_value = "records-provider")]
    world: World,
    /// The folder to create
    #[arg(long = "output", short = 'o', value_name = "DIR", default_value = "wit")]
    folder: PathBuf,
    #[command(flatten)]
    output: Output,
}

impl Wit {
    pub(crate) fn run(self) -> Result<String, AuthorError> {
        let (world, files) = (self.world.id(), self.world.files());
        folder::create(&self.folder, &files)?;
        let folder = self.folder.display().to_string();
        let files: Vec<&str> = files.iter().map(|(file, _)| *file).collect();
        let text = format!("{folder} has the world {world}. README.md there explains it.");
        let json = json!({"folder": folder, "world": world, "files": files});
        Ok(self.output.choose(text, &json))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_world_is_written_with_all_that_it_needs_and_overwrites_nothing() {
        for world in World::value_variants() {
            let home = tempfile::tempdir().unwrap();
            folder::create(home.path(), &world.files()).unwrap();
            let mut resolve = wit_parser::Resolve::default();
            let (package, _) = resolve.push_path(home.path()).unwrap();
            resolve.select_world(&[package], Some(world.id())).unwrap();

            let again = folder::create(home.path(), &world.files()).unwrap_err();
            assert!(again.to_string().contains("is not empty"), "{again}");
        }
    }
}
