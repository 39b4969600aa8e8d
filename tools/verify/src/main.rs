//! The CLI of the application, through which `init`, `deploy` and `destroy` reach the accounts.

jointlambda::main!(jointlambda_verify::JlVerifyApp);
