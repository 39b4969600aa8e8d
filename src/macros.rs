//! The procedural macros, with their documentation. `docs/reference/attributes.md` is generated from these comments.
//!
//! rustdoc appends the comment in `jointlambda-macros` to the comment of a re-export, so each of those ends with an empty line.
//! `#[upgrade]` is no macro, since `workflow!` reads it. Its module exists only to hold its documentation.

/// Declares workflows, with their clouds and their functions.
///
/// ```
/// use jointlambda::prelude::*;
///
/// jointlambda::workflow! {
///     const AWS: Cloud = Cloud::aws("ap-northeast-1");
///     const ALIYUN: Cloud = Cloud::aliyun("ap-northeast-1");
///
///     #[workflow(deadline = "1h")]
///     pub async fn orders(item: String) -> String {
///         let cents = price_item(item).await;
///         charge_card(cents + 300).await
///     }
///
///     #[function(on = ALIYUN, failover = [AWS])]
///     async fn price_item(item: String) -> u64 {
///         100 * item.len() as u64
///     }
///
///     #[function(on = AWS, timeout = "5s", retry(attempts = 3))]
///     async fn charge_card(cents: u64) -> String {
///         format!("charged {cents} cents")
///     }
/// }
/// # fn main() { let _ = <Orders as jointlambda::Workflow>::definition(); }
/// ```
///
/// # Items
/// You can write the block in any module. Its items keep their paths, see the module's imports, and can be called directly as
/// ordinary Rust. These items have a special meaning:
///
/// - `const AWS: Cloud = Cloud::aws("region");` declares a cloud. `Cloud::aliyun("region")` is Alibaba Cloud, and
///   `Cloud::server("name")` is your own PostgreSQL database with its workers.
/// - `#[workflow] async fn orders` is a workflow function. The macro adds the type `Orders`, which implements
///   [`Workflow`](crate::Workflow). A block may have several workflows.
/// - [`#[function]`](macro@function) marks an `async fn` that does one piece of the work. The outcome of each call is committed
///   once.
/// - `use path::name;` imports a function or a cloud from another module or crate.
/// - `#[topic] const NAME: Topic<T>` declares a [`Topic`](crate::Topic), through which a run receives messages.
/// - `#[stream] const NAME: Stream<T>` declares a [`Stream`](crate::Stream), to which functions write while they run.
/// - [`#[upgrade]`](crate::upgrade) marks a `fn` that converts a stored value when a run migrates.
/// - An `async fn` or a method that has no attribute, and makes calls or waits, is a subroutine. The macro inlines it where it is
///   awaited.
///
/// # In a workflow function
/// `?`, `if`, `match`, `loop`, `while` and `for` work as in any Rust. `docs/reference/rust.md` has the rules and their
/// exceptions.
///
/// - `f(x).await` calls the function `f`.
/// - `join!(f(a), g(b))` and `try_join!(…)` run different branches concurrently.
/// - `fan_out(list, async |x| …).await` and `try_fan_out(…)` run one branch for each element. `.at_most(n)` limits the
///   concurrency, and `.chunks(n)` starts `n` branches with one invocation.
/// - With `try_join!(fail_fast; …)` and `try_fan_out(…).fail_fast()`, the first `Err` stops the other branches.
/// - `race!(f(a), g(b))` waits for the first branch that returns `Ok`, and `first_ok(k, list, async |x| …).await` for the first
///   `k`.
/// - [`select!`](crate::select!) waits for the first of several calls, timers and signals.
/// - `async { … }.await` is a try block: `?` and `return` leave only the block.
/// - `catch(f(x)).await` turns a panic, a timeout or a crash into an `Err`. It also takes a subroutine or an `async` block.
///   `.within("1h")` adds a time limit.
/// - `sleep("3 days").await` and `sleep_until(time).await` are durable timers.
/// - `let (ticket, answer) = callback::<T>();` prepares for a signal. Send out the ticket, and then wait with
///   `answer.within("3 days").await`.
/// - `let mut messages = TOPIC.open();` opens a topic. `messages.next().await` reads a message, and `messages.reply(value).await`
///   replies to it.
/// - `TOPIC.send::<W>(key, message).await` sends a message to another run.
/// - [`child::<W>(input)`](crate::child()) starts another workflow as a separate run. `.key(key)` chooses its run key.
///
/// Nothing is replayed, so the code between calls need not be deterministic. But that code must not block. A variable that is
/// used after a call is serialised. So it must implement `Serialize` and `Deserialize`, or be a shared borrow of such a value, or
/// be an `anyhow::Error`. A function may run more than once, and [`call`](crate::call) gives it an idempotency key.
///
/// A deployed run has the same values and effects as a direct call of the workflow function, or else the compiler refuses the
/// code.
///
/// # Options of `#[workflow]`
/// Separate the options with commas. An option that names no default is off unless you write it. A duration is a text such as
/// `"500ms"`, `"1h30m"` or `"3 days"`.
///
/// If you change one of these options, the workflow gets a new version (see `docs/run/versions.md`):
///
/// - `home = AWS` names the cloud that records the start and the end of each run. The default is the first cloud that you
///   declare.
/// - `version = "2"` is any text of up to 64 bytes. Change the text to force a new version.
/// - `lock = "orders.lock"` is the path of the lock file, from the root of the package. With this file, open runs can migrate to
///   a new version. Adding or removing the option makes a new version, but changing the path does not.
/// - `child` lets other workflows start this workflow as a child. See `docs/write/children.md`.
/// - `show(a, b)` lets clients read the variables `a` and `b` while the run continues. If you move a shown variable into a call,
///   rustc reports "borrow of moved value", so pass a borrow or a clone. See `docs/write/streams.md#show-a-runs-state`.
/// - `context` gives each run a context: named values that every function can read, and the caller's distributed trace. See
///   `docs/write/context.md`.
/// - `cleanup = Refund` names the workflow that undoes a run's effects if the run ends without a value, for example because it is
///   cancelled. See `docs/write/cleanup.md`.
/// - `max_turns = 1000` is the maximum number of iterations of one loop that contains a step. It is also the maximum number of
///   messages in one topic of a run. The default is 10,000.
/// - `max_branches = 1000` is the maximum number of branches of one fan-out. The default is 100,000.
/// - `max_calls = 1000` is the maximum number of calls that a run makes at one place in the code. The default is 1,000,000.
///
/// A change of the following options is released in place:
///
/// - `deadline = "30d"` is the time limit of a whole run. The default is 7 days plus the workflow's waits, or a year if the
///   length of the waits is not known. See `docs/write/timers.md#deadlines`.
/// - `schedule(every = "1h")` starts runs on a schedule. Its options are listed below.
/// - `http` adds an HTTP API that starts runs and returns their results. Its users need an access token. See `docs/run/http.md`.
/// - `events` lets an event start a run, for example an upload to a bucket, a message in a queue, or a request from another
///   service. `events(key = customer)` derives the run key with the function `customer`. See `docs/run/events.md`.
/// - `callbacks = public` adds a public HTTP endpoint for signals. See `docs/write/signals.md#the-public-endpoint`.
/// - `series = "restart"` says what happens after a run of a series fails, returns an `Err` or is cancelled. With the default,
///   `"hold"`, the series keeps its state, and refuses messages until an operator steps in. With `"restart"`, the next message
///   starts a new run without that state. See `docs/write/series.md#after-a-failure`.
///
/// A change of the workflow's clouds also makes a new version. A change of formatting, of comments, of a helper that neither
/// calls nor waits, or of another workflow in the same binary is released in place.
///
/// ## `max_turns`, `max_branches` and `max_calls`
/// These options are the *bounds* of a run, and a run that exceeds a bound fails. For example, with `max_turns = 3`, the run
/// fails when a loop begins its fourth iteration.
///
/// A redrive continues a failed run on its old version, so the old bound still applies. To use a higher bound, start a new run.
/// If the workflow has a lock file, you can instead migrate the failed run with `redrive --upgrade`.
///
/// For `max_calls`, jointlambda estimates the number of calls, and does not count them. The estimate is a product, with one
/// factor for each loop or fan-out that encloses the call. A loop's factor is the number of iterations that have begun, and a
/// fan-out's factor is its number of branches. So a call in a fan-out of 100 branches, in the third iteration of a loop, counts
/// as 300 calls.
///
/// The estimate is too low if earlier iterations had more branches. For example, `max_calls = 300` allows three iterations with
/// 300, 150 and 100 branches, which make 550 calls. With the default bounds, the calls in a loop can add up to about 8 times
/// `max_calls`. If that loop is inside another loop, they can add up to about 80 times `max_calls`.
///
/// Nested fan-outs that start together may have 1,000,000 branches in all, even if those branches make no call. A higher
/// `max_calls` or `max_branches` raises that bound.
///
/// ## `schedule`
/// The workflow function takes a [`Tick`](crate::Tick), or no parameter. Write exactly one of `cron`, `every` and `off`. See also
/// `docs/write/timers.md#schedules`.
///
/// - `cron = "0 3 * * MON-FRI"` has five fields: minute, hour, day of the month, month and weekday. Shortcuts such as `@daily`
///   also work. This option needs the Cargo feature `cron`.
/// - `zone = "Asia/Tokyo"` is the time zone of `cron`. The default is UTC. The time zone database is compiled into your binary.
/// - `every = "15m"` is an interval of at least a minute, in whole seconds. Intervals are counted from the Unix epoch, so `15m`
///   ticks at :00, :15, :30 and :45.
/// - `off` stops all versions of the workflow from starting scheduled runs.
/// - `overlap = wait` says what a tick does while an earlier run is open: `skip`, `wait` or `allow`. The default is `skip`. A run
///   that nothing can continue is ignored, such as a run of an old version without workers.
/// - `catch_up = 3` is the number of missed ticks that still get a run. The default is 1.
///
/// `cron` accepts increments such as `0/15`, and ranges such as `FRI-MON`. It also accepts `L` (the last day), `#` (as in
/// `MON#2`, the second Monday) and `W` (the nearest day from Monday to Friday). If you give both a day of the month and a
/// weekday, a date needs to match only one of them. So `0 9 1 * MON` ticks on the first of each month, and also on each Monday.
/// To require both, write `0 9 1 * +MON`.
///
/// When daylight saving time begins or ends, a fixed time such as `30 2 * * *` still ticks once. If the clocks jump from 02:00 to
/// 03:00, it ticks at 03:00. If they go back, it ticks only at the first 02:30. A schedule with `*` or `/` in its minute or hour
/// field keeps its interval instead. So `30 * * * *` ticks at both occurrences of 02:30, and makes no extra tick when the clocks
/// jump forward.
///
/// `catch_up` works after an outage of any length. After more than a week, the count of ticks without a run may be inexact. If
/// you change the schedule during such an outage, only the ticks of the last week may be caught up.
///
/// ## `events`
/// These rules decide the input and the run key of an event. An event is *bad* if it can never start a run.
///
/// - A JSON object with the fields `key` and `input` gives the run key and the input. It may also have `reason` and `envelope`,
///   as the file of a bad event does. Any other field makes the event bad. So does a `key` that was used with another input.
/// - To choose the run key of a workflow without parameters, send `{"key": "…", "input": null}`.
/// - If the input type has none of the JSON's fields, the event is bad, because the run would get only default values.
/// - If the workflow takes a `String`, the bodies `hello` and `"hello"` give the same input. An empty body is bad.
/// - The body of a message may itself be an event of S3 or EventBridge, or have a `key` and an `input`. The input and the run key
///   then come from that inner event.
/// - SNS wraps its `Message` in an envelope. The envelope is removed, unless it fits the input type as a whole, as it fits
///   `serde_json::Value`. In that case the run key comes from the SQS message or from the invocation.
/// - A repeated event may no longer fit the input type of new code. If its sender gave it a `key`, the event is saved as bad,
///   although its run exists. Without a `key`, it is still recognised as a repetition.
///
/// The deployed function that receives the events has 256 MB of memory, and runs the workflow's code up to its first step. That
/// code may run more than once, because the function first tries it, usually in a child process. The trial includes the beginning
/// of a child workflow, and the code after a fan-out over an empty list.
///
/// An invocation of over 12 KB without a `key` must leave room for its run key, about 100 bytes, below the platform's limit for
/// asynchronous invocations. If the event does not fit even when compressed, it is bad, and you start its run with `run --event`.
/// Alibaba Cloud can raise that limit from 128 to 256 KiB, but an event just below 128 KiB can still be bad.
///
/// With `events(key = customer)`, the function `customer` takes the workflow's parameters by reference, and gets none of your
/// secrets.
///
/// - If `customer` panics, or returns no run key of 1 to 256 bytes, the event is bad.
/// - If the run key names a run with the same input, the event counts as a repetition, even if your own service has started that
///   run.
/// - A response with `"postponed": true` has an empty list of runs.
/// - You can add `key` in any release. An event whose run an earlier release has started is still recognised, at the cost of one
///   read for each event.
/// - `customer` also replaces a sender's `key` that begins with `s3-`, `oss-`, `sqs-`, `smq-`, `sns-`, `eventbridge-` or
///   `invocation-`, as the key in the file of a bad event does.
///
/// # A macro that shadows a variable
/// A macro such as `clone!(name)` may expand to `let name = name.clone();`. If you use it in a block, and read the original
/// `name` after the block, there are two variables called `name`. But jointlambda stores only one value for each name. So the
/// compiler accepts the macro only if the outer variable is not `mut`, and one of these conditions holds:
///
/// - The inner variable is not used after a call.
/// - The macro only clones the value. jointlambda cannot see what the macro does, so it goes by the macro's name. The name must
///   contain `clon`, `copy`, `dup` or `enclose`, and must not contain `mut`. If such a macro does change the value, the run
///   fails.
///
/// After a call, such a clone and the outer variable are the same variable. You may borrow or clone `name` in the rest of the
/// block. But do not move `name` there, because the code after the block still needs the value.
///
/// # A macro that generates a workflow
/// A `macro_rules!` may generate a workflow or a `#[function]`. Its fragments may be expressions, blocks, literals, paths, types
/// or attributes, and a fragment keeps its precedence. Macro hygiene does not apply to the variables of a workflow function,
/// because jointlambda identifies variables by name. So if you pass `total + 1` to such a macro, the macro must not declare its
/// own `total`.
///
/// # Lints
/// Your code gets the same warnings as it would without jointlambda's attributes, except that `clippy::unused_async` is not
/// reported. `cargo clippy` skips the generated copy of the workflow function, so only `cargo check` and `cargo build` report a
/// variable that cannot be serialised.
///
/// Your crate may `forbid` lints, except those that the generated code allows. These include `unexpected_cfgs`,
/// `unreachable_code`, `non_snake_case`, `unused_variables` and `unused_mut`. If rustc reports a conflict with your `forbid`, use
/// `deny` for that lint.
///
/// # The name of the dependency
/// The macros also work if you rename the dependency `jointlambda` in `Cargo.toml`.
///
pub use jointlambda_macros::workflow;

/// Marks an `async fn` that does one piece of a workflow's work. jointlambda commits the outcome of each call.
///
/// The function may be inside [`workflow!`], or in any other module or crate. It takes the same options in both places.
///
/// ```
/// mod billing {
///     use std::time::Duration;
///
///     const SLOW: Duration = Duration::from_secs(120);
///
///     #[jointlambda::function(timeout = SLOW, retry(attempts = 3))]
///     pub async fn charge(cents: u64) -> Result<String, String> {
///         Ok(format!("receipt for {cents}"))
///     }
/// }
///
/// mod orders {
///     use jointlambda::prelude::*;
///
///     jointlambda::workflow! {
///         use super::billing::charge;
///
///         const AWS: Cloud = Cloud::aws("ap-northeast-1");
///
///         #[workflow]
///         pub async fn order(cents: u64) -> bool {
///             charge(cents).await.is_ok()
///         }
///     }
/// }
/// # fn main() {
/// # let definition = <orders::Order as jointlambda::Workflow>::definition();
/// # assert_eq!(definition.functions[0].timeout_ms, 120_000);
/// # }
/// ```
///
/// # Options of `#[function]`
/// Separate the options with commas. An option that names no default is off unless you write it. Several options have a section
/// with details below.
///
/// If you change one of these options, the workflow gets a new version (see `docs/run/versions.md`):
///
/// - `on = AWS` names the cloud that runs the function. The default is the workflow's only cloud. If the workflow has several
///   clouds, you must write `on` or `home`.
/// - `on = [AWS, ALIYUN]` runs the function on the first cloud of the list, unless a plan chooses another one, for example to
///   lower the cost. `on = any` lists all clouds of the workflow that can run the function. See
///   `docs/write/short-calls.md#plan-placement-and-cost`.
/// - `home` runs the function only on the workflow's home. The function gets the variable `home`, a [`Home`](crate::Home), with
///   which it keeps and opens values that stay there, and reads uploads. The texts of its panics and of its untyped errors stay
///   in its log. This option excludes `on`, `failover`, `pure`, `batch` and `python`. See
///   `docs/run/security.md#keep-data-at-home`.
/// - `limit = TENANT.of(&tenant)` limits the rate or the concurrency of the function's calls, across all runs. Here `TENANT` is a
///   constant of the type [`Limit`](crate::Limit), and each value of the parameter `tenant` is limited separately. Adding or
///   removing the option makes a new version, but changing the limit's numbers or methods does not. See `docs/write/limits.md`.
/// - `transaction` commits the function's SQL and its result in one transaction. The compiler refuses this option on AWS and
///   Alibaba Cloud, and together with `within`, `chunks`, `batch`, `pure` or `at_most_once`. See `docs/write/transactions.md`.
/// - `pure` is your promise that the function has no side effects. Consecutive calls of such functions then form a group, with
///   one commit. See `docs/write/short-calls.md#pure`.
/// - `batch(size = 32, wait = "2s")` handles calls from many runs together. A batch starts when it has 32 calls, or after 2
///   seconds. See `docs/write/short-calls.md#batches`.
///
/// A change of the following options is released in place, unless it groups consecutive `pure` calls differently:
///
/// - `failover = [ALIYUN]` lists the clouds that run the function while its own cloud is down. See `docs/run/failover.md`.
/// - `timeout = "10s"` is the time limit of the function, each time that it is started. The default is 60 seconds.
/// - `memory = 256` is the memory in MB. The default is 512. A PostgreSQL worker reserves memory only for functions that have
///   this option.
/// - `cpu = 2` is the number of vCPUs, which may be a fraction. The default depends on `memory`.
/// - `gpu = 8` is the GPU memory in GB. Function Compute gives the function a whole card. See `docs/run/alibaba.md#use-a-gpu`.
/// - `retry(attempts = 3)` retries the call after an `Err`, a panic or a timeout. By default, an `Err` is not retried, and the
///   platform retries a panic or a timeout a few times. See `docs/write/errors.md#retries`.
/// - `at_most_once` never starts the function twice for one call, even after a crash. See
///   `docs/write/idempotency.md#a-service-without-idempotency-keys`.
/// - `dedupe = before` checks whether the call already has a committed result, and if so does not start the function again. See
///   `docs/write/idempotency.md#expensive-functions`.
/// - `interrupt = "2s"` checks every 2 seconds whether the result is still needed, and stops the function if not. See
///   `docs/write/concurrency.md#interrupt-a-function`.
/// - `isolate` gives each call its own invocation. By default, consecutive calls may run in one process. See
///   `docs/write/short-calls.md#fusion`.
/// - `image` deploys the function as a container image instead of a zip file. This option implies `isolate`. See
///   `docs/write/python.md#container-images`.
/// - `python = MODEL` declares that the function calls a Python module. `MODEL` is a `static` of the type `Python`. A worker
///   imports the module when it starts, so you learn early of a missing package. This option implies `image`. See
///   `docs/write/python.md`.
/// - `shared` lets workflows in other modules import the function. You need this option only in a block that has a workflow,
///   because all other functions are shared anyway.
///
/// A change of the function's body is released in place too. A change of its signature, or of the fields or variants of the types
/// in it, makes a new version. So does a change of `failover` that adds a cloud to the workflow, or removes one.
///
/// ## `memory`, `cpu`, `gpu` and `timeout`
/// The compiler checks these options against the limits of each cloud that may run the function, including the clouds in
/// `failover`.
///
/// On AWS, `timeout` is at most 900 seconds, so split longer work into several calls. Lambda allows 1,800 seconds, but
/// Terraform's provider for AWS refuses more than 900, up to version 6.46 at least. `gpu` is refused on AWS, because Lambda has
/// GPUs only on Managed Instances, which jointlambda does not use.
///
/// ## `retry`
/// An example with several options is `retry(attempts = 3, backoff = "200ms", jitter = 20, longest = "10s", unless = is_final)`.
/// Below, `E` is the function's error type.
///
/// - `attempts` is the number of attempts, including the first, from 1 to 100. This option is required.
/// - `backoff` is the pause before the second attempt. Each later pause is twice as long. The default is 100 ms.
/// - `longest` is the maximum pause. The default is 1 minute, or `backoff` if that is longer.
/// - `jitter` shortens each pause by a random amount, up to this percentage. The default is 0.
/// - `per_attempt` is the time limit of one attempt, and cannot be longer than the function's `timeout`. The default is what is
///   left of that `timeout`.
/// - `unless` is a function or a closure from `&E` to `bool`. If it returns `true`, the retries stop.
/// - `after` is a function or a closure from `&E` to `Option<Duration>`, for example to obey `Retry-After`. `Some` sets the exact
///   pause, regardless of `longest` and `jitter`.
///
/// After an unsuccessful attempt, jointlambda checks whether the pause and another attempt fit into what is left of the
/// function's `timeout`. It assumes that the next attempt takes as long as the last one. If they fit, the process sleeps, and the
/// attempts share one `timeout`. For example, with a `timeout` of 60 seconds, a first attempt of 10 seconds and a pause of 1
/// second leave 49 seconds for the second attempt.
///
/// If they do not fit, jointlambda schedules the next attempt, and frees the process. On AWS and Alibaba Cloud, the sweeper
/// starts that attempt up to a minute late. On PostgreSQL, the attempt is at most about a second late, for pauses of up to a
/// week. There, a function with `python` frees its process for every pause of over 250 ms, even if the pause would fit.
///
/// When its run migrates, a call keeps its count of attempts, and the time of its next attempt.
///
/// ## Constants in `timeout` and `retry`
/// `timeout`, `backoff`, `longest` and `per_attempt` accept a constant of the type `Duration`, and `attempts` accepts one of the
/// type `u32`. With `#[cfg(…)]`, a constant can have different values in different builds. The settings can replace the same five
/// options. See `docs/write/larger-projects.md#timeouts-and-retries`.
///
/// The binary checks such values when it starts, and reports those that contradict each other or exceed the limits of a cloud. A
/// function with `on = any` needs a literal `timeout`, because the macro chooses the clouds by that timeout.
///
/// ## `at_most_once`
/// The function cannot have `batch`, or a `retry` with more than one attempt. If an `#[init]` function that it needs fails, the
/// call fails too.
///
/// The database may be down when the function returns. The function cannot run again to produce its result, so the process keeps
/// trying to commit the result until about the end of the function's `timeout`. If the database is still down then, the result is
/// lost, and the call later fails as it does after a crash.
///
/// If the run migrates after the call has begun, the call is not made again, and fails as interrupted. So the command `upgrade`
/// leaves out a run while such a call is running.
///
/// ## `limit`
/// Each attempt needs a new permit, and pays its cost. A run holds no permit while it sleeps, while it waits for a child, or
/// between two attempts. A call that `retry(after = …)` has paused gets the next higher priority, so it goes before the calls
/// that have arrived during the pause.
///
/// - The compiler refuses `limit` together with `batch`, `pure` or `chunks`.
/// - The time in the queue counts for `within`. So `catch(f()).within("1m")` gives up after a minute, even if `f` has not begun.
/// - The time in the queue also counts in `select!` and `race!`. If a waiting call loses the race, the call never begins.
/// - With `at_most_once` or `transaction`, the call takes its permit first, so a waiting call does not count as begun.
/// - `cancel` cancels a waiting call at once. After a redrive, the call joins the queue again.
/// - A run can migrate while its calls wait, and the calls then join the queue again. If a waiting call is `at_most_once`, the
///   run migrates only after the workers of its old version have stopped.
/// - `testing::run` and `testing::every_fault` enforce limits on a simulated clock, so the waits take no real time.
///
/// Except on plain PostgreSQL, a function needs time to take and return its permit, so it is deployed with 5 seconds more than
/// its `timeout`. A Lambda function gets at most 15 minutes, so with `timeout = "15m"` the 5 seconds are taken from the
/// `timeout`, which leaves 14 minutes and 55 seconds. The function gets this shorter `timeout` on every backend, even if the
/// workflow never uses Lambda.
///
/// Except on plain PostgreSQL, the clocks of the database services must be within 10 seconds of each other.
///
/// ## `pure`
/// The compiler refuses this option together with `batch`, `at_most_once`, `limit`, `transaction`, `home` or `dedupe = before`.
///
/// Consecutive calls form one group only if their functions have the same `on`, `failover`, `cpu` and `gpu`. If the command
/// `plan` chooses the clouds, it must put the functions on the same cloud. A new group starts at a fan-out, at a wait, at a call
/// inside `catch`, and at a function with `isolate`, `image` or `python`. A new group also starts where a loop goes back to the
/// same call or to an earlier call. For example, in `loop { a().await; b().await; }`, each iteration is one group.
///
/// The process of the first function runs the whole group. So that function is deployed with the largest `memory` of the group,
/// and with the sum of the group's timeouts. If that sum is more than the cloud allows, the compiler reports an error.
///
/// Each call has its own `retry(…)` and its own `call().id()`. If the group starts again, each call keeps its count of failed
/// attempts. After a migration, the group starts again with its first call. That call keeps its id, and the later calls get new
/// ids.
///
/// ## `batch`
/// `size` and `wait` are both required. `size` is from 2 to 128, and `wait` is from 1 ms to 60 seconds. `wait` and the function's
/// `timeout` together must not exceed the platform's time limit. The compiler refuses `batch` together with `retry`, `dedupe`,
/// `interrupt`, `at_most_once`, `pure`, `limit`, `transaction` or `home`.
///
/// A batch that is not full runs a whole `wait` after its first call, but it may stop accepting calls earlier. The reason is that
/// the clock is divided into fixed intervals of the length `wait`, and only calls from the same interval share a batch. With
/// `wait = "50ms"`, calls at 45 ms and at 55 ms go into different batches, which run at 95 ms and at 105 ms.
///
/// Even if a call is delivered several times, it joins only one batch. `call().ids()` returns the id of each call in the batch.
/// If you call the workflow function directly, each call is a batch of one.
///
/// ## `interrupt`
/// The interval is at least 100 ms. Each check costs one database read, and one more for each race around the call. An
/// interruption does not use up one of the function's attempts.
///
/// When one branch fails the whole run, the functions in the other branches are interrupted only if the workflow uses
/// `add_compensation`.
///
/// ## `image`
/// The image's entrypoint is your binary. The package's folder `python` is copied next to the binary, and compiled to bytecode.
/// Hidden files, `__pycache__` and virtual environments are left out, and the remaining files may total at most 256 MB.
///
/// Lambda cannot switch a function between a zip and an image. So when you add or remove this option, Terraform deletes the
/// Lambda function and creates it again, with its settings for failed invocations and for recursive loop detection. The sweeper
/// repeats the invocations that are lost meanwhile. Function Compute switches the function in place, and keeps the earlier code
/// if that update fails (see its manual, `github.com/aliyun-fc/fc-docs`, chapter 04, pages 009 and 072).
///
/// A PostgreSQL worker keeps the models of all its functions loaded at the same time. So the memory limit in the generated
/// Kubernetes file includes the sum of the `memory` options of all functions with `image` or `python`.
///
/// # A function of another module
/// A workflow calls a shared function by its path, or imports the function with `use`. Write that `use` among the items of
/// `workflow!` or `#[workflow_mod]`, and not inside the workflow function. See also `docs/write/larger-projects.md`.
///
/// - `#[function(…)]` above the `use` replaces options of the function for this workflow. It can replace only `on`, `failover`,
///   `memory`, `cpu`, `gpu` and `timeout`.
/// - The options of a shared function may refer to private items of its module. If they name a cloud, each workflow that imports
///   the function must declare or import the same cloud, under the same name.
/// - A workflow's module can import about 120 items, counting functions and upper-case constants. For more, write
///   `#![recursion_limit = "256"]` at the top of the crate.
/// - Adding a line above a shared function changes the function's line numbers, so rustc checks every workflow that imports the
///   function again. Keep files with shared functions small, so that fewer edits slow the build.
/// - jointlambda declares a hidden macro with the name of each shared function. That macro does not clash with the common macros
///   of `tracing`, `log`, `anyhow` and `serde_json`, if you import them by name. If any other macro in the file has the
///   function's name, call that macro by its path.
///
pub use jointlambda_macros::function;

/// The attribute `#[upgrade]` marks a function that converts a stored value of an old run, or supplies a missing value, when the
/// run migrates.
///
/// Write the function inside [`workflow!`], beside a workflow that has a lock file. The attribute needs no import. The command
/// `lock` prints the attribute that you need. See also `docs/run/versions.md#convert-stored-values`.
///
/// ```text
/// #[upgrade(from = "3f2a91c0", var = tax)]
/// fn tax_of_old_runs(cents: u64) -> u64 {
///     cents / 5
/// }
/// ```
///
/// The function is a plain `fn` that takes its parameters by value. Each parameter receives the old value of that name, so
/// declare the parameter with its old type.
///
/// The function may run several times for one run, and only one of its results is used. If several versions have a function for
/// the same variable, the functions apply one after another, the oldest first.
///
/// # Options of `#[upgrade]`
/// `from = "3f2a91c0"` is required, and names the old version by its hash. The function also covers the versions that led to that
/// one. If several workflows in one block have a lock file, name one of them, as in `workflow = orders`.
///
/// Exactly one more option names the value that the function returns:
///
/// - `var = tax` is the variable `tax`. The function takes any variables of the old run.
/// - `var = "for item"` is the list of the loop `for item in …`. The function takes the old `Vec`, and returns a `Vec` of the
///   same length.
/// - `arg = charge::currency` is the argument `currency` of an unfinished or failed call of `charge`. The function takes any old
///   arguments of that call, and any variables.
/// - `arg = invoice::input` is the input of a child run of `invoice` that has not started yet. The function takes the old
///   `input`, and any variables.
/// - `branch = map` is the result of a parallel branch that has already ended. `lock` prints the name to use. The function takes
///   the old result, followed by any variables.
/// - `topic = "cart"` is a message of the topic `cart`. The function takes the old message. It is called when the run reads such
///   a message, so old senders keep working.
/// - `compensation = undo` is a compensation for the cleanup workflow `undo`. The function takes the old compensation, and is
///   called when `undo` starts.
/// - `step = audit` stands for the values that a run needs in order to leave the removed step `audit`. The function takes any
///   arguments of `audit`, and any variables. See `docs/reference/lock-file.md#rules-for-a-removed-step`.
///
/// # Copies of a variable
/// A function converts only the value that it names. So each of these copies of a variable needs its own function:
///
/// - An argument that is computed from the variable, as in `charge(price + fee)`, or the input of a child run. `lock` demands
///   this function.
/// - The input of the next run of a series.
/// - A variable of a cleanup run that has already started. Write that function for the cleanup workflow.
///
/// # Missing variables
/// A run stores only the variables that it still needs, and those that it passes to its unfinished call. So old runs at one step
/// may have `tax`, while runs at another step do not. What a function with `var = tax` does depends on its parameters:
///
/// - Without a parameter `tax`, the function supplies the missing values. Runs that have `tax` keep their value, unless you have
///   also changed its type.
/// - With a parameter `tax`, the function converts the stored values. Runs that lack `tax` cannot migrate.
///
/// # The result of a `select!`
/// This result must say which arm it came from, so a function with `branch` sees nested `Result`s. If three arms return `A`, `B`
/// and `C`, the type is `Result<Result<A, Result<B, C>>, ()>`. The arms give `Ok(Ok(a))`, `Ok(Err(Ok(b)))` and `Ok(Err(Err(c)))`.
/// `Err(())` is an arm that is disabled, because its condition was false or its pattern did not match.
///
/// # Messages
/// If a client sends a message of the new type to an old run, the client first migrates the run, because the old code could not
/// read the message. The client waits up to 5 seconds for a running call to end. With `upgrade = "manual"` in the settings,
/// clients migrate no runs.
///
/// If the new code cannot read an old message, the run fails. Write a function for the topic, and redrive the run.
///
/// # Rollbacks
/// Suppose that you release B after A, and then roll back to A. Remove B's functions with the rest of its code. Runs on B need a
/// *reverse function* only for a value whose meaning in B differs from its meaning in the current code. Put the hash of B into
/// `from`, because a function with the hash of A covers only A and the versions that led to A.
///
/// When `lock` first sees a reverse function, it records that the function converts to the version of that moment. So do not
/// change the function when you later release C. A run on B goes through the reverse function to A, and then through the
/// functions from A to C.
pub mod upgrade {}

/// Marks an `async fn() -> Result<T>` that creates a value which the functions in a process share, such as a connection pool, a
/// client or a model.
///
/// The `async fn` may be in any module. Each process creates the value once, and a function gets the value from
/// [`state`](crate::state). See also `docs/write/workflows.md#pools-and-clients`.
///
/// ```
/// use jointlambda::prelude::*;
///
/// struct Rates(Vec<(String, u64)>);
///
/// #[init]
/// async fn rates() -> Result<Rates> {
///     Ok(Rates(vec![("EUR".to_owned(), 108)])) // Real code would read a file, a service or the environment.
/// }
///
/// jointlambda::workflow! {
///     const AWS: Cloud = Cloud::aws("ap-northeast-1");
///
///     #[workflow]
///     pub async fn exchange(euros: u64) -> Result<u64> {
///         in_cents(euros).await
///     }
///
///     #[function]
///     async fn in_cents(euros: u64) -> Result<u64> {
///         let Rates(rates) = jointlambda::state::<Rates>().await?;
///         Ok(euros * rates[0].1)
///     }
/// }
/// # #[tokio::main] async fn main() {
/// # assert_eq!(jointlambda::Embedded::<Exchange>::in_memory().run("key", 2).await.unwrap(), Ok(216));
/// # }
/// ```
///
pub use jointlambda_macros::init;

/// Declares workflows as [`workflow!`] does, but is written above an inline module.
///
/// Both macros accept the same items, produce the same workflows, and report the same errors. This one suits long function
/// bodies, because rustfmt formats a module, but not the inside of `workflow!`.
///
/// It also recompiles faster. If you edit a function that is written below the workflow function and its subroutines, rustc
/// checks little more than the edited function.
///
/// ```
/// #[jointlambda::workflow_mod]
/// mod greetings {
///     use jointlambda::prelude::*;
///
///     const AWS: Cloud = Cloud::aws("ap-northeast-1");
///
///     #[workflow]
///     pub async fn greet(name: String) -> String {
///         hello(name).await
///     }
///
///     #[function]
///     async fn hello(name: String) -> String {
///         format!("Hello, {name}!")
///     }
/// }
/// # fn main() { let _ = <greetings::Greet as jointlambda::Workflow>::definition(); }
/// ```
///
pub use jointlambda_macros::workflow_mod;
