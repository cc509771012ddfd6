//! The expansion of `#[derive(ToMessage)]`.

use proc_macro2::{Group, TokenStream, TokenTree};
use quote::{format_ident, quote};
use syn::parse::ParseStream;
use syn::{Attribute, Data, DeriveInput, Error, Fields, Ident, LitStr, Result, Token};

use crate::format::{Part, has_words, parts};
use crate::message::Call;

pub(crate) fn expand(input: &DeriveInput) -> Result<TokenStream> {
    let arms = match &input.data {
        Data::Struct(data) => vec![arm(&quote!(Self), &input.attrs, &data.fields)?],
        Data::Enum(data) => Result::from_iter(data.variants.iter().map(|variant| {
            let name = &variant.ident;
            arm(&quote!(Self::#name), &[&variant.attrs[..], &input.attrs].concat(), &variant.fields)
        }))?,
        Data::Union(_) => return Err(Error::new_spanned(input, "a union has no message")),
    };
    let (name, (generics, arguments, bounds)) = (&input.ident, input.generics.split_for_impl());
    Ok(quote! {
        #[automatically_derived]
        #[allow(unused_variables, non_shorthand_field_patterns)]
        impl #generics ::portolan_types::ToMessage for #name #arguments #bounds {
            fn to_message(&self) -> ::portolan_types::Message {
                match self {
                    #(#arms)*
                }
            }
        }
    })
}

fn arm(path: &TokenStream, attributes: &[Attribute], fields: &Fields) -> Result<TokenStream> {
    let find = |name| attributes.iter().find(|it| it.path().is_ident(name));
    let error = find("error").ok_or_else(|| Error::new_spanned(path, "it needs an #[error]"))?;
    let (id, given) =
        find("message").map(|it| it.parse_args_with(id_and_names)).transpose()?.unzip();
    let names = Vec::from_iter(fields.iter().enumerate().map(|(index, field)| {
        let name = field.ident.as_ref().or(given.as_ref().and_then(|it| it.get(index)));
        name.cloned().unwrap_or_else(|| format_ident!("field_{index}"))
    }));
    let members = fields.members();
    let pattern = quote!(#path { #(#members: #names),* });
    let tokens = error.meta.require_list()?.tokens.clone();
    let mut first = tokens.clone().into_iter().take(1);
    let format = match syn::parse2::<LitStr>(first.by_ref().collect()) {
        Ok(format) => format,
        // `#[error(transparent)]` has no format string: format the only field.
        Err(_) => LitStr::new(&format!("{{{}}}", names[0]), names[0].span()),
    };
    let parts = parts(&format.value());
    if id.is_none() && has_words(&parts) {
        return Ok(quote!(#pattern => ::portolan_types::Message::verbatim(self),));
    }
    let named = String::from_iter(parts.iter().map(|part| match part {
        Part::Text(text) => text.clone(),
        Part::Hole { name, spec } => match name.parse::<usize>() {
            Ok(index) => format!("{{{}{spec}}}", names[index]),
            Err(_) => format!("{{{name}{spec}}}"),
        },
    }));
    let (format, rest) =
        (LitStr::new(&named, format.span()), bind(tokens.into_iter().skip(1), &names));
    let message = Call { id, ..syn::parse2(quote!(#format #rest))? }.expand()?;
    Ok(quote!(#pattern => #message,))
}

fn id_and_names(input: ParseStream<'_>) -> Result<(LitStr, Vec<Ident>)> {
    let (id, mut names) = (input.parse()?, Vec::new());
    while input.parse::<Option<Token![,]>>()?.is_some() {
        names.push(input.parse()?);
    }
    Ok((id, names))
}

/// Replaces thiserror's `.field` and `.0` at the start of an expression by the variable of that field.
fn bind(tokens: impl Iterator<Item = TokenTree>, names: &[Ident]) -> TokenStream {
    let (mut bound, mut begins, mut is_field) = (TokenStream::new(), true, false);
    for token in tokens {
        let began = begins;
        begins = matches!(&token, TokenTree::Punct(it) if "=,&*".contains(it.as_char()));
        bound.extend(match token {
            TokenTree::Punct(it) if began && it.as_char() == '.' => {
                is_field = true;
                continue;
            }
            token if std::mem::take(&mut is_field) => match token.to_string().parse::<usize>() {
                Ok(index) => [names[index].clone().into()],
                Err(_) => [token],
            },
            TokenTree::Group(it) => {
                [Group::new(it.delimiter(), bind(it.stream().into_iter(), names)).into()]
            }
            token => [token],
        });
    }
    bound
}
