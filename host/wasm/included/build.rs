//! Builds the plugins in `plugins/` from source, and writes `components.rs`, which embeds them.

use std::error::Error;
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use flate2::Compression;
use flate2::write::DeflateEncoder;
use sha2::{Digest as _, Sha256};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The target and profile match the `Makefile`, so that both share one build of the plugins.
const TARGET: &str = "wasm32-wasip2";
const PROFILE: &str = "plugin";

/// The sources outside the plugins' own folders that the plugin build depends on.
const SOURCES: [&str; 5] =
    ["Cargo.toml", "Cargo.lock", "plugins/sdk/src", "host/wire/rdata", "wit"];

/// The length of a WebAssembly binary's preamble: the magic number and the version.
const PREAMBLE_BYTES: usize = 8;
/// Section ids in the WebAssembly component binary format.
const CUSTOM: u8 = 0;
const CORE_MODULE: u8 = 1;
const IMPORTS: u8 = 10;
const EXPORTS: u8 = 11;
/// The name of the custom section that holds the manifest, prefixed with the name's length.
const MANIFEST: &[u8] = b"\x11portolan:manifest";

fn main() {
    if let Err(error) = embed() {
        println!("cargo::error={error}");
    }
}

fn embed() -> Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("cargo has set no OUT_DIR")?);
    let names = plugins(&root)?;
    let own = names.iter().map(|name| format!("plugins/{name}"));
    let own = own.flat_map(|folder| [format!("{folder}/src"), format!("{folder}/Cargo.toml")]);
    for source in own.chain(SOURCES.map(str::to_owned)) {
        println!("cargo::rerun-if-changed=../../../{source}");
    }

    check_target()?;
    // Choose the target directory for building the plugins. In a checkout, `PORTOLAN_TARGET_DIR` names it. With `cargo
    // install --git`, use the directory above `release/build/CRATE/out`. Cargo locks each profile separately, so this
    // nested build does not block on the outer one.
    let named = env::var_os("PORTOLAN_TARGET_DIR").map(PathBuf::from);
    let target_dir = named.as_deref().or(out.ancestors().nth(4)).unwrap_or(&out);
    build(&root, target_dir, &names)?;

    let mut list = String::from("[\n");
    for name in names {
        let file = format!("portolan_{}.wasm", name.replace('-', "_"));
        let component = fs::read(target_dir.join(TARGET).join(PROFILE).join(file))?;
        let outline = outline(&component).ok_or(format!("the plugin {name} is no component"))?;
        fs::write(out.join(format!("{name}.outline")), outline)?;
        fs::write(out.join(format!("{name}.deflate")), deflate(&component)?)?;
        let bytes = |kind| format!(r#"include_bytes!(concat!(env!("OUT_DIR"), "/{name}.{kind}"))"#);
        writeln!(
            list,
            r#"IncludedComponent {{ name: "{name}", digest: "{}", size: {}, outline: {}, read: || inflate({}) }},"#,
            hex::encode(Sha256::digest(&component)),
            component.len(),
            bytes("outline"),
            bytes("deflate"),
        )?;
    }
    Ok(fs::write(out.join("components.rs"), list + "]")?)
}

/// The names of the plugins that are written in Rust, sorted.
fn plugins(root: &Path) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(root.join("plugins"))? {
        let entry = entry?;
        if entry.path().join("src/manifest.json").is_file() {
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    names.sort();
    Ok(names)
}

/// Checks that the WebAssembly target is installed. Otherwise each crate would fail with an obscure error about `core`.
fn check_target() -> Result<()> {
    let rustc = env::var_os("RUSTC").ok_or("cargo has set no RUSTC")?;
    let arguments = ["--print", "target-libdir", "--target", TARGET];
    let libraries = Command::new(rustc).args(arguments).output()?.stdout;
    if Path::new(String::from_utf8(libraries)?.trim_end()).is_dir() {
        return Ok(());
    }
    Err(format!(
        "Portolan builds its plugins for the target {TARGET}, which this Rust lacks: run `rustup target add {TARGET}`, \
         or install it as you installed Rust, and build again"
    )
    .into())
}

fn build(root: &Path, target_dir: &Path, names: &[String]) -> Result<()> {
    let mut cargo = Command::new(env::var_os("CARGO").ok_or("cargo has set no CARGO")?);
    cargo.current_dir(root);
    cargo.args(["build", "--locked", "--target", TARGET]);
    cargo.args(["--profile", PROFILE, "--target-dir"]);
    cargo.arg(target_dir);
    cargo.args(names.iter().map(|it| format!("--package=portolan-{it}")));
    // Remove the `CARGO_CFG_*` environment variables, because they describe the target of the build that runs this
    // script, and the plugins are built for another target.
    for (name, _) in env::vars_os() {
        if name.to_string_lossy().starts_with("CARGO_CFG_") {
            cargo.env_remove(name);
        }
    }
    cargo.env_remove("CARGO_ENCODED_RUSTFLAGS");
    // Use no rustc wrapper, as in the `Makefile`: its path would change the digests of the components.
    cargo.env("CARGO_BUILD_BUILD_DIR", target_dir);
    cargo.env("RUSTC_WORKSPACE_WRAPPER", "");
    let built = cargo.output()?;
    if built.status.success() {
        return Ok(());
    }
    for line in String::from_utf8_lossy(&built.stderr).lines() {
        println!("cargo::warning={line}");
    }
    Err("the included plugins cannot be built".into())
}

fn deflate(component: &[u8]) -> Result<Vec<u8>> {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(component)?;
    Ok(encoder.finish()?)
}

/// A component without its code: the manifest, the imports and the exports.
fn outline(component: &[u8]) -> Option<Vec<u8>> {
    let mut outline = component.get(..PREAMBLE_BYTES)?.to_vec();
    for section in sections(component)? {
        match section.id {
            IMPORTS | EXPORTS => outline.extend(section.whole),
            // Search the nested core module for the plugin's manifest, because the compiler puts that custom section
            // there.
            CORE_MODULE => {
                let mut inner = sections(section.content)?;
                inner.retain(|it| it.id == CUSTOM && it.content.starts_with(MANIFEST));
                outline.extend(inner.iter().flat_map(|it| it.whole));
            }
            _ => {}
        }
    }
    Some(outline)
}

/// A section of a WebAssembly binary: an id, a length in LEB128, and the content.
struct Section<'a> {
    id: u8,
    content: &'a [u8],
    whole: &'a [u8],
}

/// The sections of a component or of a core module.
fn sections(bytes: &[u8]) -> Option<Vec<Section<'_>>> {
    let (mut sections, mut rest) = (Vec::new(), bytes.get(PREAMBLE_BYTES..)?);
    while let Some((&id, after)) = rest.split_first() {
        let digits = after.get(..=after.iter().position(|byte| byte & 0x80 == 0)?)?;
        let add = |length: usize, byte: &u8| (length << 7) | usize::from(byte & 0x7f);
        let (head, length) = (1 + digits.len(), digits.iter().rev().fold(0, add));
        let (whole, next) = rest.split_at_checked(head + length)?;
        let content = &whole[head..];
        sections.push(Section { id, content, whole });
        rest = next;
    }
    Some(sections)
}
