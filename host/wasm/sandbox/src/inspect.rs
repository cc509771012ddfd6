//! Reads a component's manifest, imports and exports from its bytes, without compiling or running it.

use portolan_types::{Message, message};
use sha2::{Digest, Sha256};
use wasmparser::{Encoding, Parser, Payload};

use crate::world::{World, compatible, precedes};
use crate::{LoadError, Manifest, PluginKind, manifest, schema::Schema};

/// The metadata of a component that passed the checks and may be compiled.
pub struct Inspected {
    pub(crate) world: World,
    /// The plugin's manifest.
    pub manifest: Manifest,
    /// The compiled settings schema from the manifest.
    pub(crate) schema: Schema,
    /// The interfaces that the component imports, sorted.
    pub imports: Vec<String>,
    /// SHA-256 of the component, in hexadecimal.
    pub digest: String,
    /// The cache key of the component's compiled code.
    pub(crate) code_key: String,
    /// The component's size in bytes.
    pub size: usize,
}

impl Inspected {
    /// The kind of plugin, such as DNS provider or notifier.
    pub fn kind(&self) -> PluginKind {
        self.world.kind()
    }

    /// The name of the exported interface through which the plugin is called.
    pub fn export(&self) -> String {
        self.world.interface().to_owned()
    }
}

/// Everything that a plugin may import, as linked in [`crate::sandbox`]. [`PluginKind`] restricts
/// this for some kinds. The standard library of wasm32-wasip2 imports much of WASI, but it finds no
/// files, environment or network there.
const OFFERED: &[&str] = &[
    "portolan:plugin/cache@0.2.0",
    "portolan:plugin/clock@0.2.0",
    "portolan:plugin/credentials@0.2.0",
    "portolan:plugin/dns-message@0.2.0",
    "portolan:plugin/http@0.2.0",
    "portolan:plugin/log@0.2.0",
    "portolan:plugin/settings@0.2.0",
    "wasi:cli/environment@0.2.0",
    "wasi:cli/exit@0.2.0",
    "wasi:cli/stderr@0.2.0",
    "wasi:cli/stdin@0.2.0",
    "wasi:cli/stdout@0.2.0",
    "wasi:cli/terminal-input@0.2.0",
    "wasi:cli/terminal-output@0.2.0",
    "wasi:cli/terminal-stderr@0.2.0",
    "wasi:cli/terminal-stdin@0.2.0",
    "wasi:cli/terminal-stdout@0.2.0",
    "wasi:clocks/monotonic-clock@0.2.0",
    "wasi:clocks/wall-clock@0.2.0",
    "wasi:filesystem/preopens@0.2.0",
    "wasi:filesystem/types@0.2.0",
    "wasi:http/outgoing-handler@0.2.0",
    "wasi:http/types@0.2.0",
    "wasi:io/error@0.2.0",
    "wasi:io/poll@0.2.0",
    "wasi:io/streams@0.2.0",
    "wasi:random/insecure-seed@0.2.0",
    "wasi:random/insecure@0.2.0",
    "wasi:random/random@0.2.0",
    "wasi:sockets/instance-network@0.2.0",
    "wasi:sockets/ip-name-lookup@0.2.0",
    "wasi:sockets/network@0.2.0",
    "wasi:sockets/tcp-create-socket@0.2.0",
    "wasi:sockets/tcp@0.2.0",
    "wasi:sockets/udp-create-socket@0.2.0",
    "wasi:sockets/udp@0.2.0",
];

/// Reads the imports, exports and manifest of `component`, and rejects anything that cannot be a
/// plugin.
pub fn inspect(component: &[u8]) -> Result<Inspected, LoadError> {
    let Outline { export: world, manifest, imports } = outline(component)?;
    Ok(Inspected {
        world,
        schema: Schema::compile(&manifest.name, &manifest.settings)?,
        manifest,
        imports,
        digest: digest(component),
        code_key: crate::cache::code_key(component),
        size: component.len(),
    })
}

/// A component's manifest, imports and exported world, which are enough to list a plugin.
pub(crate) struct Outline {
    pub(crate) export: World,
    pub(crate) manifest: Manifest,
    pub(crate) imports: Vec<String>,
}

/// Runs those checks of [`inspect`] that need only the component's manifest, imports and exports.
pub(crate) fn outline(component: &[u8]) -> Result<Outline, LoadError> {
    let contents = Contents::read(component)?;
    let manifest = contents.manifest();
    if let Ok(manifest) = &manifest {
        manifest.check_world()?;
    }
    let exported = contents.worlds();
    let Contents { imports, exports, .. } = &contents;
    if let Some((world, found)) = contents.retired(&exported) {
        return Err(world.retired(manifest.as_ref().map_or("", |it| &it.name), found));
    }
    if let Some(import) = imports.iter().find(|import| !is_offered(import)) {
        let nearest = nearest(import).to_owned();
        return Err(LoadError::UnknownImport { import: import.clone(), nearest });
    }
    let Some(first) = exported.first() else {
        let found = match &exports[..] {
            [] => "nothing".to_owned(),
            all => all.join(", "),
        };
        return Err(LoadError::UnknownWorld { found });
    };
    let manifest = manifest?;
    let Some(&world) = exported.iter().find(|it| compatible(&manifest.world, it.id())) else {
        let (world, exported) = (&manifest.world, first.id());
        return Err(LoadError::Manifest(message!(
            "plugin-world-is-but-it-exports",
            "`world` is `{world}`, but it exports {exported}'s"
        )));
    };
    let kind = world.kind();
    for import in imports {
        if let Some(reason) = kind.refusal(import) {
            return Err(LoadError::ForbiddenImport {
                import: import.clone(),
                kind,
                reason: Message::verbatim(reason),
                offered: kind.offered(),
            });
        }
    }
    Ok(Outline { export: world, manifest, imports: contents.imports })
}

/// Reads only the manifest of `component`, so it also works for a plugin that [`inspect`] refuses for its interfaces.
pub fn manifest_of(component: &[u8]) -> Result<Manifest, LoadError> {
    Contents::read(component)?.manifest()
}

/// What a component declares, unchecked.
struct Contents<'a> {
    /// The names of its imports, sorted.
    imports: Vec<String>,
    exports: Vec<String>,
    /// The custom sections with a manifest.
    sections: Vec<&'a [u8]>,
}

impl<'a> Contents<'a> {
    fn read(component: &'a [u8]) -> Result<Self, LoadError> {
        // Check the magic number here, because the parser's own error for it is a dozen lines long.
        if !component.starts_with(b"\0asm") {
            let text = message!(
                "plugin-not-begin-magic-number-webassembly",
                "it does not begin with the magic number of WebAssembly"
            );
            return Err(LoadError::NotAComponent(text.to_owned()));
        }
        let broken = |error: wasmparser::BinaryReaderError| {
            LoadError::NotAComponent(Message::verbatim(error))
        };
        let mut imports = Vec::new();
        let mut exports = Vec::new();
        let mut sections = Vec::new();
        // The nesting depth of components and modules. Only the imports of the outermost component
        // matter.
        let mut depth = 0usize;

        for payload in Parser::new(0).parse_all(component) {
            match payload.map_err(broken)? {
                Payload::Version { encoding: Encoding::Module, .. } if depth == 0 => {
                    let text = message!(
                        "plugin-core-module",
                        "a core module; build it as a component (target wasm32-wasip2, or `wasm-tools component new`)"
                    );
                    return Err(LoadError::NotAComponent(text.to_owned()));
                }
                Payload::ModuleSection { .. } | Payload::ComponentSection { .. } => depth += 1,
                Payload::End(_) => depth = depth.saturating_sub(1),
                Payload::ComponentImportSection(section) if depth == 0 => {
                    for import in section {
                        imports.push(import.map_err(broken)?.name.name.to_owned());
                    }
                }
                Payload::ComponentExportSection(section) if depth == 0 => {
                    for export in section {
                        exports.push(export.map_err(broken)?.name.name.to_owned());
                    }
                }
                Payload::CustomSection(section) if section.name() == manifest::SECTION => {
                    sections.push(section.data());
                }
                _ => {}
            }
        }

        imports.sort();
        Ok(Self { imports, exports, sections })
    }

    fn manifest(&self) -> Result<Manifest, LoadError> {
        match self.sections[..] {
            [] => Err(LoadError::NoManifest),
            [section] => Manifest::parse(section),
            _ => Err(LoadError::Manifest(message!(
                "plugin-there-are-of-them",
                "there are {count} of them",
                count = self.sections.len()
            ))),
        }
    }

    /// The worlds whose current interface the component exports.
    fn worlds(&self) -> Vec<World> {
        let is_exported =
            |world: &World| self.exports.iter().any(|it| compatible(it, world.interface()));
        World::ALL.into_iter().filter(is_exported).collect()
    }

    /// The earlier version of an interface that the component needs, with its world. `exported` are its current worlds.
    fn retired(&self, exported: &[World]) -> Option<(World, &String)> {
        let Some(world) = exported.first() else {
            return World::ALL.into_iter().find_map(|world| {
                let export = self.exports.iter().find(|it| precedes(it, world.interface()))?;
                Some((world, export))
            });
        };
        let own = OFFERED.iter().filter(|it| it.starts_with("portolan:"));
        let is_retired = |import: &&String| own.clone().any(|it| precedes(import, it));
        self.imports.iter().find(is_retired).map(|import| (*world, import))
    }
}

/// SHA-256 of a component, in hexadecimal.
pub(crate) fn digest(component: &[u8]) -> String {
    hex::encode(Sha256::digest(component))
}

fn is_offered(import: &str) -> bool {
    OFFERED.iter().any(|offered| compatible(import, offered))
}

/// The offered interface with the name most similar to `import`.
fn nearest(import: &str) -> &'static str {
    OFFERED
        .iter()
        .copied()
        .min_by_key(|offered| strsim::levenshtein(import, offered))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_semver_does() {
        for (name, offered) in [
            ("portolan:plugin/http@0.2.0", true),
            ("portolan:plugin/http@0.1.7", false),
            ("portolan:plugin/http@0.2.7", true),
            ("portolan:plugin/http@0.3.0", false),
            ("portolan:plugin/http", false),
            ("portolan:plugin/files@0.2.0", false),
            ("wasi:io/poll@0.2.9", true),
            ("wasi:io/poll@0.3.0", false),
            ("wasi:io/poll@0.2.0-rc-1", false),
            ("wasi:keyvalue/store@0.2.0", false),
        ] {
            assert_eq!(is_offered(name), offered, "{name}");
        }
    }

    #[test]
    fn the_nearest_name_is_suggested() {
        assert_eq!(nearest("portolan:plugin/htpp@0.2.0"), "portolan:plugin/http@0.2.0");
        assert_eq!(nearest("wasi:http/types@0.3.0"), "wasi:http/types@0.2.0");
    }
}
