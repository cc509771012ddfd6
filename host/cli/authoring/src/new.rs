//! `portolan plugin new`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use portolan_sandbox::Manifest;
use serde_json::json;

use crate::error::AuthorError;
use crate::folder;
use crate::output::Output;
use crate::template::{self, Language};
use crate::wit::World;

/// The flags of `portolan plugin new`.
#[derive(Debug, Args)]
pub struct New {
    /// The folder to create; its name is the plugin's
    #[arg(value_name = "NAME")]
    folder: PathBuf,
    /// The language to write the plugin in
    #[arg(long, default_value = "rust")]
    lang: Language,
    /// The kind of plugin: the WIT world that it implements
    #[arg(long, default_value = "records-provider")]
    world: World,
    /// Short for `--world migration-policy`
    #[arg(long, conflicts_with = "world")]
    policy: bool,
    #[command(flatten)]
    output: Output,
}

impl New {
    pub(crate) fn run(self) -> Result<String, AuthorError> {
        let world = match self.policy {
            true => World::MigrationPolicy,
            false => self.world,
        };
        let name = self.folder.file_name().unwrap_or_default();
        let manifest = template::manifest(world, &name.to_string_lossy());
        Manifest::parse(manifest.as_bytes()).map_err(AuthorError::component(&self.folder))?;
        let mut files =
            template::files(world, self.lang).ok_or_else(|| no_example(world, self.lang))?;
        files.push(("manifest.json", &manifest));
        let wit = world.files().into_iter();
        let wit = Vec::from_iter(wit.map(|(file, text)| (format!("wit/{file}"), text)));
        files.extend(wit.iter().map(|(file, text)| (file.as_str(), *text)));
        folder::create(&self.folder, &files)?;

        let what = match world {
            World::RecordsProvider | World::DnsProvider => "a provider for a made-up service",
            World::MigrationPolicy => "a policy that evens out slots",
            World::Notifier => "a notifier for a made-up chat",
            World::SteeringPolicy => "a policy that avoids slow sites",
            World::SiteResource => "a site resource for a made-up manager",
        };
        let folder = self.folder.display().to_string();
        let files: Vec<&str> = files.iter().map(|(file, _)| *file).collect();
        let text = format!(
            "{folder} has {what}. Run `make test` there, then change {} and \
             manifest.json. wit/README.md explains both.",
            files[0]
        );
        let json = json!({"folder": folder, "world": world.id(), "files": files});
        Ok(self.output.choose(text, &json))
    }
}

fn no_example(world: World, language: Language) -> AuthorError {
    let all = Language::value_variants().iter();
    let others = all.filter(|it| template::files(world, **it).is_some());
    let others = Vec::from_iter(others.map(word)).join(", ");
    let (world, language) = (word(&world), word(&language));
    AuthorError::Argument(format!(
        "there is no {world} in {language} to start from, only in {others}; \
         `portolan plugin wit {world}` writes its interfaces for any language"
    ))
}

/// The spelling of an enum value on the command line.
fn word(value: &impl ValueEnum) -> String {
    let value = value.to_possible_value();
    value.map(|it| it.get_name().to_owned()).unwrap_or_default()
}
