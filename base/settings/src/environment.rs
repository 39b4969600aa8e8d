//! jointlambda reads the following environment variables, besides those with credentials.
//!
//! To set a variable for deployed functions, put it into the Terraform variable `environment`, or list it in `secrets`. Deployed
//! functions have further variables whose names begin with `JOINTLAMBDA_`. The generated Terraform or `dev` sets those for you.
//!
//! # Settings and secrets
//!
//! - `JOINTLAMBDA_SETTINGS`: The path of the settings file, for the CLI and for a worker binary. The flags `--settings` and
//!   `--stage` override this variable.
//! - `JOINTLAMBDA_KEYS`: The signing secret, with which a workflow signs its invocations. See
//!   `docs/run/security.md#the-signing-secret`. `deploy` keeps the secret in the state bucket. If the CLI finds the secret there,
//!   the CLI ignores this variable. The CLI reads that bucket only if the bucket belongs to the account of its credentials, so
//!   with credentials of another account, set this variable for the CLI too.
//! - `JOINTLAMBDA_KEYS_STAGE`: The signing secret of one stage, such as `JOINTLAMBDA_KEYS_CN_SOUTH` for `cn-south`. Clients and
//!   workers read it before `JOINTLAMBDA_KEYS`, so one service can reach several stages. But all clients of a process use the
//!   same credentials for each provider.
//! - `SECRET_NAME`: The value of a secret that `deploy` gives the functions. For example, if `secrets` lists `STRIPE_KEY`,
//!   `deploy` reads `SECRET_STRIPE_KEY`, and the functions get that value as `STRIPE_KEY`.
//!
//! # Databases
//!
//! - `JOINTLAMBDA_DATABASE_NAME`: Overrides `database` of `[clouds.NAME]` or `[stores.NAME]`, and may contain a password. For
//!   example, `JOINTLAMBDA_DATABASE_SERVER` holds the URL for the cloud `SERVER`.
//! - `JOINTLAMBDA_LISTEN_DATABASE_NAME`: Overrides `listen_database` of `[clouds.NAME]`, and also works without a settings file.
//!   If you override `database` to point a process at another database, override `listen_database` too.
//! - `DATABASE_URL`: The database of a worker binary that finds no settings file.
//! - `PGUSER`, `PGPASSWORD`, `PGPASSFILE`, `PGSSLROOTCERT`, `PGSSLCERT`, `PGSSLKEY`: These work as for `psql`. The last three may
//!   also hold PEM text instead of a path.
//!
//! # Functions and workers
//!
//! - `JOINTLAMBDA_PUBLIC_URL`: For workers: the public URL to which others send signals. See
//!   `docs/write/signals.md#the-public-endpoint`.
//! - `JOINTLAMBDA_PYTHON`: The interpreter for functions that are written in Python. The default is `python3`.
//! - `JOINTLAMBDA_WAITING_INSTANCES`: On AWS and Alibaba Cloud, the generated function `public-http` serves the HTTP API. This
//!   variable says how many instances of that function may wait for the results of runs at once: 1 to 1000, and 4 by default. See
//!   `docs/run/http.md#on-the-clouds`.
//! - `JOINTLAMBDA_INSTANCE_CONCURRENCY`: For the sweeper on Function Compute: how many invocations one instance of a function
//!   handles at once. The generated Terraform sets this variable, so you need it only if you raise that number by hand.
//! - `RUST_LOG`: The log filter, such as `info`. See `docs/run/monitoring.md#logs`.
//! - `OTEL_EXPORTER_OTLP_HEADERS`: The HTTP headers for the OpenTelemetry collector, such as its API key.
//!
//! # Endpoints and certificates
//!
//! - `AWS_ENDPOINT_URL`: One URL for all services of AWS, which overrides the endpoints in the settings. A variable such as
//!   `AWS_ENDPOINT_URL_SQS` names the URL of one service. For proxies, FIPS and IPv6, see
//!   `docs/run/aws.md#use-a-proxy-or-other-endpoints`.
//! - `ALIBABA_CLOUD_FC_ENDPOINT`, `ALIBABA_CLOUD_TABLESTORE_ENDPOINT`, `ALIBABA_CLOUD_OSS_ENDPOINT`: The URLs of Function
//!   Compute, TableStore and OSS, which override the endpoints in the settings.
//! - `ALIBABA_CLOUD_ACCOUNT_ENDPOINT`: For `deploy` and `verify`: one URL that replaces the usual URLs of three APIs of Alibaba
//!   Cloud. These are STS (tokens), RAM (permissions) and the management API of TableStore (tables).
//! - `JOINTLAMBDA_ALLOW_HTTP`: With `true`, unencrypted `http://` URLs may name another machine. Such a URL must be in an
//!   environment variable such as `AWS_ENDPOINT_URL`, or in the CLI's `trace --otlp URL`. The settings file cannot allow such a
//!   URL, because a pull request could change that file.
//! - `SSL_CERT_FILE`, `SSL_CERT_DIR`, `AWS_CA_BUNDLE`: Private certificate authorities in PEM, for HTTPS to all clouds and to
//!   collectors. Functions trust them beside Mozilla's root certificates, which are compiled in. Other processes trust them
//!   beside the system's roots, except that on Linux the first two variables replace those roots.
//!
//! # Tools and tests
//!
//! - `JOINTLAMBDA_DEV`: `dev` writes the addresses of its emulators into the folder `target/jointlambda-dev/NAME`, where `NAME`
//!   is the name of the CLI's binary. With `--target emulators`, the CLI reads that folder. If you have moved the binary out of
//!   cargo's target folder, set this variable to the path of `target/jointlambda-dev/NAME`.
//! - `JOINTLAMBDA_DEV_PYTHON`: For `dev`: a Python interpreter that already has ministack, an emulator of AWS. `dev` then
//!   installs nothing. The version of ministack must be the one in `tools/dev/src/aws/requirements.txt` of jointlambda's
//!   repository.
//! - `JOINTLAMBDA_IMAGE_REPOSITORY`: The repository of the container image, if you deploy to Function Compute with Serverless
//!   Devs instead of Terraform.
//! - `JOINTLAMBDA_FAULTS`: The maximum number of faults that each test tries, such as `20`. See
//!   `docs/write/testing.md#speed-up-a-slow-test`.
