//! The macros that make a `portolan_types::Message`. That crate exports and explains them.

#![forbid(unsafe_code)]

mod derive;
mod format;
mod message;

use proc_macro::TokenStream;
use syn::parse_macro_input;

/// Builds a translatable message from an id and `format!` arguments, which must be named:
/// `message!("site-down", "the site {code} is down: {reason}")`. A format without words, such as `"{at}: {reason}"`,
/// needs no id.
#[proc_macro]
pub fn message(input: TokenStream) -> TokenStream {
    let call = parse_macro_input!(input as message::Call);
    call.expand().unwrap_or_else(syn::Error::into_compile_error).into()
}

/// Derives translatable messages from thiserror's `#[error]` attributes. Add `#[message("id")]` beside an `#[error]` to
/// give its translation id; for a tuple variant, list a name for each field after the id. An `#[error]` without an id
/// stays untranslated.
#[proc_macro_derive(ToMessage, attributes(message))]
pub fn to_message(input: TokenStream) -> TokenStream {
    let input = parse_macro_input!(input as syn::DeriveInput);
    derive::expand(&input).unwrap_or_else(syn::Error::into_compile_error).into()
}
