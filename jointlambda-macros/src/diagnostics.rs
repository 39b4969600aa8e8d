//! Collects errors: each pass adds its own, and the macro reports all at once.
//!
//! This module does not decide what is an error. The first line of a message has the rule. A line `note: ` gives
//! the reason, unless the rule makes it plain. The last line, `help: `, has the fix and the valid options:
//!
//! ```text
//! unknown cloud `AWZ`
//! help: did you mean `AWS`? The declared clouds are `AWS` and `ALIYUN`
//! ```

use proc_macro2::{Delimiter, Group, Literal, Span, TokenStream, TokenTree};
use quote::{ToTokens, quote_spanned};

/// Errors with their places, in the order in which they were found.
///
/// To drop errors without reporting them is a bug in this crate. Debug builds panic then.
#[derive(Debug, Default)]
pub(crate) struct Diagnostics {
    errors: Vec<Diagnostic>,
    /// Whether rustc refuses the user's own tokens, so that no message of ours is needed.
    left_to_rustc: bool,
    /// Whether rustc would report more errors in the workflow's body because of an error that is reported
    /// here.
    hides_body: bool,
}

#[derive(Debug)]
struct Diagnostic {
    start: Span,
    end: Span,
    message: String,
}

/// Where an error is shown: a span, or any tokens by reference.
pub(crate) trait Place {
    /// The first and the last span.
    fn ends(self) -> (Span, Span);
}

impl Place for Span {
    fn ends(self) -> (Span, Span) {
        (self, self)
    }
}

impl<T: ToTokens + ?Sized> Place for &T {
    fn ends(self) -> (Span, Span) {
        let mut tokens = self.to_token_stream().into_iter();
        let Some(first) = tokens.next() else {
            return (Span::call_site(), Span::call_site());
        };
        let start = first.span();
        (start, tokens.last().map_or(start, |last| last.span()))
    }
}

impl Diagnostics {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    /// Adds an error. `message` is `"rule\nhelp: fix"` or `"rule\nnote: reason\nhelp: fix"`.
    pub(crate) fn error(&mut self, at: impl Place, message: impl Into<String>) {
        let (start, end) = at.ends();
        self.errors.push(Diagnostic { start, end, message: message.into() });
    }

    /// Marks the input as wrong without a message: rustc refuses the user's tokens itself, and explains it
    /// better.
    pub(crate) fn leave_to_rustc(&mut self) {
        self.left_to_rustc = true;
    }

    /// Adds an error that would also make rustc report errors in the workflow's body.
    pub(crate) fn error_instead_of_rustc(&mut self, at: impl Place, message: impl Into<String>) {
        self.error(at, message);
        self.hides_body = true;
    }

    /// Says that the errors are in the workflow's body. rustc checks that body only after they are fixed.
    pub(crate) fn hide_body_from_rustc(&mut self) {
        self.hides_body |= !self.errors.is_empty();
    }

    /// Whether the workflow's body must be hidden from rustc.
    pub(crate) fn hides_body(&self) -> bool {
        self.hides_body
    }

    /// Adds the errors of another pass.
    pub(crate) fn add(&mut self, mut other: Diagnostics) {
        self.errors.append(&mut other.errors);
        self.hides_body |= other.hides_body;
    }

    /// Whether the user's tokens are wrong in a way that rustc reports.
    pub(crate) fn is_left_to_rustc(&self) -> bool {
        self.left_to_rustc
    }

    /// How many errors there are.
    pub(crate) fn len(&self) -> usize {
        self.errors.len()
    }

    /// Whether nothing is wrong.
    pub(crate) fn is_empty(&self) -> bool {
        self.errors.is_empty() && !self.left_to_rustc
    }

    /// One `compile_error!` for each error. It is valid as an item, a type and an expression.
    pub(crate) fn into_errors(mut self) -> Vec<TokenStream> {
        std::mem::take(&mut self.errors).into_iter().map(Diagnostic::into_tokens).collect()
    }
}

impl Drop for Diagnostics {
    fn drop(&mut self) {
        if cfg!(debug_assertions) && !self.errors.is_empty() && !std::thread::panicking() {
            panic!("{} diagnostics dropped unreported", self.errors.len());
        }
    }
}

impl Diagnostic {
    // The path has the first span and the braces have the last, so rustc underlines everything between them.
    fn into_tokens(self) -> TokenStream {
        let mut literal = Literal::string(&self.message);
        literal.set_span(self.end);
        let mut message = Group::new(Delimiter::Brace, TokenTree::Literal(literal).into());
        message.set_span(self.end);
        let path = quote_spanned!(self.start=> ::core::compile_error!);
        quote_spanned!(self.end=> #path #message)
    }
}
