//! The attribute that puts a story on virtual time. Rust wants such a macro in a crate of its own.

use proc_macro::TokenStream;

/// Takes the place of `#[tokio::test]` on `async fn story()`, and makes it the test `story::on_virtual_time`. Its daemons
/// run in the test's process: see `portolan_tests::virtual_time`.
#[proc_macro_attribute]
pub fn on_virtual_time(_: TokenStream, mut story: TokenStream) -> TokenStream {
    let words = story.clone().into_iter().map(|token| token.to_string());
    let test = match words.skip_while(|word| word != "fn").nth(1) {
        Some(name) => format!(
            "mod {name} {{
                #[test]
                fn on_virtual_time() {{
                    portolan_tests::virtual_time::run(crate::in_process::serve, super::{name});
                }}
            }}"
        ),
        None => r#"compile_error!("this attribute belongs on an async function");"#.to_owned(),
    };
    story.extend(test.parse::<TokenStream>());
    story
}
