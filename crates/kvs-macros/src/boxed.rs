//! The expansion of `#[boxed]`.

use proc_macro2::{TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote};
use syn::visit_mut::{self, VisitMut};
use syn::{Error, FnArg, ItemFn, Lifetime, Pat, ReturnType, Signature, Visibility, parse_quote};

/// Returns three functions: the original signature awaits `NAME_boxed`, which boxes the future of `NAME_body`.
///
/// A mutex around the box makes it `Sync`, as the body's future may have been. It is never locked.
pub(crate) fn expand(option: &str, function: ItemFn) -> syn::Result<TokenStream> {
    let refuse = |why| Err(Error::new_spanned(&function.sig, why));
    let send = match option {
        "" => quote!(+ ::core::marker::Send),
        "local" => quote!(),
        _ => return refuse("the only option of `#[boxed]` is `local`"),
    };
    if function.sig.asyncness.is_none() || is_generic(&function.sig) {
        return refuse("`#[boxed]` needs an `async fn` without type parameters");
    }
    let (mut outer, mut body) = (function.sig.clone(), function.clone());
    let arguments = name_arguments(&mut outer);
    let output = match &outer.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => quote!(#output),
    };

    body.sig.ident = format_ident!("{}_body", outer.ident);
    body.vis = Visibility::Inherited;
    // Expected lints occur in the body. All other attributes describe the signature.
    let attributes;
    (body.attrs, attributes) =
        function.attrs.into_iter().partition::<Vec<_>, _>(|it| it.path().is_ident("expect"));

    let mut boxed = Signature {
        asyncness: None,
        ident: format_ident!("{}_boxed", outer.ident),
        ..outer.clone()
    };
    bind_to_future(&mut boxed);
    boxed.output = parse_quote! {
        -> ::std::sync::Mutex<
            ::core::pin::Pin<::std::boxed::Box<dyn ::core::future::Future<Output = #output> #send + 'future>>
        >
    };

    // An attribute can't see whether it is in an `impl` block, so functions that don't mention `Self` get nested helpers.
    let is_method = outer.receiver().is_some() || mentions(body.to_token_stream(), "Self");
    let path = is_method.then(|| quote!(Self::));
    let (visibility, boxed_name, body_name) = (function.vis, &boxed.ident, &body.sig.ident);
    let helpers = quote! {
        #[inline(never)]
        #boxed { ::std::sync::Mutex::new(::std::boxed::Box::pin(#path #body_name(#(#arguments),*))) }
        #body
    };
    let (nested, siblings) = if is_method { (None, Some(helpers)) } else { (Some(helpers), None) };
    Ok(quote! {
        #(#attributes)*
        #visibility #outer {
            #nested
            let mut future = #path #boxed_name(#(#arguments),*);
            ::core::future::poll_fn(move |context| {
                let future = future.get_mut().unwrap_or_else(::std::sync::PoisonError::into_inner);
                ::core::future::Future::poll(future.as_mut(), context)
            })
            .await
        }
        #siblings
    })
}

fn is_generic(signature: &Signature) -> bool {
    signature.generics.params.len() > signature.generics.lifetimes().count()
        || mentions(signature.inputs.to_token_stream(), "impl")
}

fn mentions(tokens: TokenStream, word: &str) -> bool {
    tokens.into_iter().any(|token| match token {
        TokenTree::Group(group) => mentions(group.stream(), word),
        TokenTree::Ident(name) => name == word,
        _ => false,
    })
}

/// Replaces each argument's pattern with a plain name, and returns the names.
fn name_arguments(signature: &mut Signature) -> Vec<TokenStream> {
    let name = |(index, argument): (usize, &mut FnArg)| match argument {
        FnArg::Receiver(receiver) => {
            receiver.mutability = None;
            receiver.self_token.to_token_stream()
        }
        FnArg::Typed(typed) => {
            let name = match &*typed.pat {
                Pat::Ident(pattern) => pattern.ident.clone(),
                _ => format_ident!("argument{index}"),
            };
            *typed.pat = parse_quote!(#name);
            name.into_token_stream()
        }
    };
    signature.inputs.iter_mut().enumerate().map(name).collect()
}

/// Adds the lifetime `'future` to `signature`, and makes the arguments outlive it.
///
/// Only named lifetimes and `self` by value get a `where` clause. Under such a clause, the compiler can't reuse its proofs that types are `Send`.
fn bind_to_future(signature: &mut Signature) {
    let mut lifetimes = Lifetimes::default();
    signature.inputs.iter_mut().for_each(|argument| lifetimes.visit_fn_arg_mut(argument));
    signature.generics.params.push(parse_quote!('future));
    if signature.receiver().is_some_and(|it| matches!(it.kind, syn::ReceiverKind::Value)) {
        signature.generics.make_where_clause().predicates.push(parse_quote!(Self: 'future));
    }
    for named in lifetimes.named {
        signature.generics.make_where_clause().predicates.push(parse_quote!(#named: 'future));
    }
}

/// Replaces the outermost elided lifetimes with `'future`. Those behind a reference outlive it anyway.
#[derive(Default)]
struct Lifetimes {
    named: Vec<Lifetime>,
}

impl VisitMut for Lifetimes {
    fn visit_receiver_mut(&mut self, receiver: &mut syn::Receiver) {
        match &mut receiver.kind {
            syn::ReceiverKind::Reference(_, elided @ None, _) => {
                *elided = Some(parse_quote!('future))
            }
            _ => visit_mut::visit_receiver_mut(self, receiver),
        }
    }

    fn visit_type_reference_mut(&mut self, reference: &mut syn::TypeReference) {
        self.visit_lifetime_mut(reference.lifetime.get_or_insert_with(|| parse_quote!('_)));
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = parse_quote!('future);
        } else if lifetime.ident != "static" {
            self.named.push(lifetime.clone());
        }
    }
}
