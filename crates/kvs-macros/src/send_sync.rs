//! The expansion of `#[derive(SendSync)]`.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Error, ItemStruct};

pub(crate) fn expand(item: ItemStruct) -> syn::Result<TokenStream> {
    if !item.generics.params.is_empty() {
        return Err(Error::new_spanned(
            item.generics,
            "`SendSync` needs a struct without parameters",
        ));
    }
    let (name, types) = (&item.ident, item.fields.iter().map(|field| &field.ty));
    // SAFETY: a struct is `Send` and `Sync` if its fields are, and the constant compiles only then.
    Ok(quote! {
        unsafe impl ::core::marker::Send for #name {}
        unsafe impl ::core::marker::Sync for #name {}
        const _: () = {
            const fn check<T: ::core::marker::Send + ::core::marker::Sync + ?::core::marker::Sized>() {}
            #(check::<#types>();)*
        };
    })
}
