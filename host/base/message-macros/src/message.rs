//! The parsing and expansion of `message!`.

use proc_macro2::{Span, TokenStream};
use quote::quote;
use syn::parse::{Parse, ParseStream};
use syn::{Error, Expr, Ident, LitStr, Result, Token};

use crate::format::{Part, has_words, parts};

pub(crate) struct Call {
    pub(crate) id: Option<LitStr>,
    pub(crate) format: LitStr,
    pub(crate) arguments: Vec<(Ident, TokenStream)>,
}

impl Parse for Call {
    fn parse(input: ParseStream<'_>) -> Result<Self> {
        let mut call = Self { id: None, format: input.parse()?, arguments: Vec::new() };
        while input.parse::<Option<Token![,]>>()?.is_some() && !input.is_empty() {
            if input.peek(LitStr) && call.id.is_none() {
                call.id = Some(std::mem::replace(&mut call.format, input.parse()?));
            } else {
                let (name, _, value): (Ident, Token![=], Expr) =
                    (input.parse()?, input.parse()?, input.parse()?);
                call.arguments.push((name, quote!(#value)));
            }
        }
        Ok(call)
    }
}

impl Call {
    pub(crate) fn expand(self) -> Result<TokenStream> {
        let Self { id, format, mut arguments } = self;
        let parts = parts(&format.value());
        let holes = Vec::from_iter(parts.iter().filter_map(|part| match part {
            Part::Hole { name, spec } => Some((name.as_str(), spec.as_str())),
            Part::Text(_) => None,
        }));
        for (name, _) in &holes {
            let unnamed = |_| Error::new(format.span(), "each argument of a message needs a name");
            let mut captured: Ident = syn::parse_str(name).map_err(unnamed)?;
            captured.set_span(format.span());
            if arguments.iter().all(|(given, _)| *given != captured) {
                arguments.push((captured.clone(), quote!(#captured)));
            }
        }
        // Bind each argument to a variable, so that it is evaluated once although both the text and the data use it.
        let bound =
            |name: &str| Ident::new(&format!("the_{}", name.to_lowercase()), Span::mixed_site());
        let spec_of = |name: &str| holes.iter().find(|it| it.0 == name).map(|it| it.1);
        let typed = |name: &str| {
            let value = bound(name);
            match spec_of(name).filter(|it| !it.is_empty()).map(|it| format!("{{{it}}}")) {
                Some(spec) => {
                    quote!(::portolan_types::messages::Argument::Text(format!(#spec, #value)))
                }
                None => quote!((&&&&::portolan_types::messages::typed::Given(#value)).argument()),
            }
        };
        let names = Vec::from_iter(arguments.iter().map(|it| it.0.to_string()));
        let shown =
            arguments.iter().map(|it| &it.0).filter(|it| spec_of(&it.to_string()).is_some());
        let shown = shown.map(|name| {
            let value = bound(&name.to_string());
            quote!(#name = #value)
        });
        let text = quote!(format!(#format, #(#shown),*));
        let made = match &id {
            Some(id) => {
                let (keys, values) =
                    (names.iter().map(|it| it.to_lowercase()), names.iter().map(|it| typed(it)));
                quote!(::portolan_types::Message::new(#id, #text, &mut [#((#keys, #values)),*]))
            }
            None if has_words(&parts) => {
                return Err(Error::new(format.span(), "a message with words needs an id"));
            }
            None => {
                let each = parts.iter().map(|part| match part {
                    Part::Text(text) => {
                        quote!(::portolan_types::messages::Argument::Text(format!(#text)))
                    }
                    Part::Hole { name, .. } => typed(name),
                });
                quote!(::portolan_types::Message::sequence(#text, &mut [#(#each),*]))
            }
        };
        if arguments.is_empty() {
            // Build a message that has no arguments only once, and cache it: some are used for every record set of a
            // zone.
            return Ok(quote!({
                static MADE: ::std::sync::OnceLock<::portolan_types::Message> = ::std::sync::OnceLock::new();
                MADE.get_or_init(|| #made).clone()
            }));
        }
        let (bindings, values) =
            (names.iter().map(|it| bound(it)), arguments.iter().map(|it| &it.1));
        Ok(quote!({
            #[allow(unused_imports)]
            use ::portolan_types::messages::typed::{AsError as _, AsMessage as _, AsNumber as _, AsText as _};
            match (#(&(#values),)*) {
                (#(#bindings,)*) => #made,
            }
        }))
    }
}
