//! The rules of `#[function(transaction)]`.

use jointlambda_providers::Storage;
use quote::ToTokens as _;
use syn::{Block, Expr, Stmt};

use super::placement::sites;
use crate::{diagnostics::Diagnostics, source::Source};

pub(super) fn validate(source: &Source, diagnostics: &mut Diagnostics) {
    for (item, args) in source.functions() {
        let Some(word) = &args.transaction else { continue };
        let batch = args.batch.as_ref().map(|batch| &batch.word);
        if let Some(other) = batch.or(args.pure.as_ref()).or(args.at_most_once.as_ref()) {
            diagnostics.error(other, format!("`transaction` commits the SQL of each call exactly once, and excludes `{other}`\nhelp: keep one of the two"));
        }
        if let Some(site) =
            sites(args, source).iter().find(|site| !matches!(site.provider.storage, Storage::Database))
        {
            let place = site.place();
            diagnostics.error(word, format!("`transaction` commits in PostgreSQL, and the function is on {place}\n\
                note: the call's result would be saved in that cloud's database, so it could not share a transaction with your SQL\n\
                help: put it on a `Cloud::server(…)`"));
        }
        let body = syn::parse2::<Block>(item.body.to_token_stream());
        if body.is_ok_and(|body| !body.stmts.last().is_some_and(is_transaction)) {
            diagnostics.error(word, "the SQL commits with the function's result, so no code may follow `transaction(…)`\n\
                note: the SQL commits only when the function has returned, so later code would not see the changes\n\
                help: end the function with `transaction(pool, async |tx| { … }).await`, and move later code into the closure or into the next function");
        }
    }
}

fn is_transaction(last: &Stmt) -> bool {
    let Stmt::Expr(Expr::Await(awaited), None) = last else { return false };
    let Expr::Call(call) = &*awaited.base else { return false };
    matches!(&*call.func, Expr::Path(callee) if callee.path.segments.last().is_some_and(|name| name.ident == "transaction"))
}
