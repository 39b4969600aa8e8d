//! Moves a program into the kind of crate that other people write: inside a `macro_rules!`, and beside items with the names of constructs.

use proc_macro2::{Group, Ident, Literal, Punct, Spacing, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote};
use syn::{
    Block, Expr, Item, Pat, parse_quote,
    visit_mut::{self, VisitMut},
};

/// Numbers that use the items in `own.rs`, or a closure. Each macro gets a variable of its own, because a workflow is refused if unknown
/// macros look at two variables of one name.
const NAMESAKES: [&str; 14] = [
    "own::try_join_all((0..3).map(|n| n + 1))",
    "{ use own::try_join_all; try_join_all(0..4) }",
    "{ let try_join_all = |n: u64| n + 1; try_join_all(x) }",
    "own::join_all((0..3).map(|n| n + 2))",
    "own::fan_out(x)",
    "own::first_ok(x)",
    "own::catch(x)",
    "own::sleep(x) + own::sleep_until(x)",
    "own::child(x) + own::callback(x)",
    "own::Own(x).within(1).at_most(2).fail_fast().next().0",
    "own::Own(x).map(3).buffer_unordered(4).collect().0",
    "({ let joined = x; own::join!(joined, 2) })",
    "({ let raced = x; own::race!(raced, 2) + own::try_join!(3, raced) })",
    "({ let selected = x; own::select!(1 from (selected, 5_u64)) })",
];

/// How many percent of the expressions and blocks become fragments.
const FRAGMENTS: u32 = 12;

/// A `macro_rules!` that is being written.
pub(super) struct Host {
    random: fastrand::Rng,
    /// The kind of each fragment, and its tokens.
    fragments: Vec<(&'static str, TokenStream)>,
}

impl Host {
    /// Each program of one name gets the same choices, as a workflow and as plain Rust.
    pub(super) fn of(program: &str) -> Self {
        let seed = program
            .split('_')
            .next()
            .unwrap_or_default()
            .bytes()
            .fold(0, |seed: u64, byte| seed.wrapping_mul(31) + u64::from(byte));
        Host { random: fastrand::Rng::with_seed(seed), fragments: Vec::new() }
    }

    /// The body of a workflow function with some namesakes, and with placeholders for fragments.
    pub(super) fn body(&mut self, body: &str) -> String {
        let namesakes = self.random.choose_multiple(NAMESAKES, 2);
        // A `use` or a closure must not hide the `try_join_all` that the rest of the body means.
        let uses = namesakes.iter().filter(|code| !code.starts_with('{') || !body.contains("try_join_all"));
        let uses: String = uses.map(|code| format!("called(\"own\", {code});")).collect();

        let mut body: Block =
            syn::parse_str(&body.replacen('{', &format!("{{ {uses}"), 1)).expect("it is a block");
        visit_mut::visit_block_mut(self, &mut body);
        body.into_token_stream().to_string()
    }

    /// A placeholder for some code.
    pub(super) fn fragment(&mut self, kind: &'static str, code: impl ToTokens) -> Ident {
        self.fragments.push((kind, code.into_token_stream()));
        format_ident!("__fragment{}", self.fragments.len() - 1)
    }

    /// The macro that expands to the items, and its call.
    pub(super) fn into_macro(mut self, items: &str) -> String {
        let items = self.with_parameters(items.parse().expect("the items are tokens"));

        let parameters = self.fragments.iter().enumerate().map(|(at, (kind, _))| {
            let (name, kind) = (format_ident!("__fragment{at}"), format_ident!("{kind}"));
            quote!(($#name:#kind))
        });
        let arguments = self.fragments.iter().map(|(_, code)| code);
        let definition = quote! { macro_rules! host { (#(#parameters)*) => { #items } } };
        let call = quote! { host! { #((#arguments))* } };
        format!("{definition}\n{call}\n")
    }

    /// Replaces the placeholders. The caller also passes each name, label and text, because hygiene would hide the macro's own
    /// variables from the fragments.
    fn with_parameters(&mut self, tokens: TokenStream) -> TokenStream {
        let mut replaced = TokenStream::new();
        let mut tokens = tokens.into_iter();

        while let Some(token) = tokens.next() {
            let parameter = match &token {
                TokenTree::Ident(name) if is_placeholder(name) => name.clone(),
                TokenTree::Ident(name) if may_be_variable(name) => self.passed(token.into()),
                TokenTree::Literal(text) if may_capture(text) => self.passed(token.into()),
                TokenTree::Punct(tick) if tick.as_char() == '\'' => {
                    self.passed([token].into_iter().chain(tokens.next()).collect())
                }
                TokenTree::Group(group) => match syn::parse2::<Ident>(group.stream()) {
                    Ok(name) if self.is_block(&name) => name,
                    _ => {
                        replaced.extend([TokenTree::from(Group::new(
                            group.delimiter(),
                            self.with_parameters(group.stream()),
                        ))]);
                        continue;
                    }
                },
                _ => {
                    replaced.extend([token]);
                    continue;
                }
            };
            replaced.extend([TokenTree::from(Punct::new('$', Spacing::Alone)), parameter.into()]);
        }
        replaced
    }

    fn passed(&mut self, token: TokenStream) -> Ident {
        let known = self
            .fragments
            .iter()
            .position(|(kind, known)| *kind == "tt" && known.to_string() == token.to_string());
        known.map_or_else(|| self.fragment("tt", token), |at| format_ident!("__fragment{at}"))
    }

    fn is_block(&self, name: &Ident) -> bool {
        let number =
            name.to_string().strip_prefix("__fragment").and_then(|number| number.parse::<usize>().ok());
        number.is_some_and(|at| self.fragments[at].0 == "block")
    }

    fn chance(&mut self, percent: u32) -> bool {
        self.random.u32(..100) < percent
    }
}

impl VisitMut for Host {
    fn visit_expr_mut(&mut self, expr: &mut Expr) {
        let placeholder = match expr {
            // A fragment needs no parentheses.
            Expr::Paren(inner) if self.chance(50) => self.fragment("expr", &inner.expr),
            // Most numbers are small, so `(a + b) % 1000` would hide a lost precedence. `x % $sum` shows it.
            Expr::Binary(rest)
                if matches!((&rest.op, &*rest.right), (syn::BinOp::Rem(_), Expr::Lit(_)))
                    && self.chance(50) =>
            {
                let divisor = &rest.right;
                let sum = self.fragment("expr", quote!(1 + #divisor - 1));
                *rest.right = parse_quote!(#sum);
                return self.visit_expr_mut(&mut rest.left);
            }
            Expr::Lit(literal) if self.chance(FRAGMENTS) => self.fragment("literal", literal),
            Expr::Call(call) if matches!(*call.func, Expr::Path(_)) && self.chance(FRAGMENTS) => {
                let path = self.fragment("path", &call.func);
                *call.func = parse_quote!(#path);
                return call.args.iter_mut().for_each(|argument| self.visit_expr_mut(argument));
            }
            // These are not expressions everywhere.
            Expr::Assign(assignment) => return self.visit_expr_mut(&mut assignment.right),
            Expr::Let(_) => return visit_mut::visit_expr_mut(self, expr),
            Expr::Binary(chain) if matches!(chain.op, syn::BinOp::And(_)) => {
                return visit_mut::visit_expr_mut(self, expr);
            }
            _ if self.chance(FRAGMENTS) => self.fragment("expr", &expr),
            _ => return visit_mut::visit_expr_mut(self, expr),
        };
        *expr = parse_quote!(#placeholder);
    }

    fn visit_expr_if_mut(&mut self, branch: &mut syn::ExprIf) {
        self.visit_expr_mut(&mut branch.cond);
        self.visit_block_mut(&mut branch.then_branch);
        branch.else_branch.iter_mut().for_each(|(_, otherwise)| visit_mut::visit_expr_mut(self, otherwise));
    }

    fn visit_expr_closure_mut(&mut self, closure: &mut syn::ExprClosure) {
        visit_mut::visit_expr_mut(self, &mut closure.body);
    }

    fn visit_block_mut(&mut self, block: &mut Block) {
        if self.chance(FRAGMENTS) {
            let placeholder = self.fragment("block", &block);
            *block = parse_quote!({ #placeholder });
        } else {
            visit_mut::visit_block_mut(self, block);
        }
    }

    fn visit_item_mut(&mut self, _: &mut Item) {}

    fn visit_pat_mut(&mut self, _: &mut Pat) {}
}

fn is_placeholder(name: &Ident) -> bool {
    name.to_string().starts_with("__fragment")
}

fn may_be_variable(name: &Ident) -> bool {
    let is_keyword = syn::parse2::<Ident>(name.to_token_stream()).is_err();
    !is_keyword && !name.to_string().starts_with(char::is_uppercase)
}

/// Whether a literal may be a format string that names a variable.
fn may_capture(literal: &Literal) -> bool {
    literal.to_string().contains('{')
}
