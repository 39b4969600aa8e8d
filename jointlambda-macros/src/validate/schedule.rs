//! The rules of `schedule(…)`.

use syn::{FnArg, Type};

use crate::{
    attr::{Schedule, Times},
    diagnostics::Diagnostics,
    source::Source,
    value::WithSpan,
};

pub(super) fn validate(source: &Source, diagnostics: &mut Diagnostics) {
    for (item, args) in source.workflows() {
        let Some(schedule) = &args.schedule else { continue };
        match (&schedule.times, &schedule.zone) {
            (Times::Cron(expression), _) => cron(expression, schedule, diagnostics),
            (Times::Every(_), Some(zone)) => diagnostics.error(
                zone.span,
                "`every` counts its intervals from the Unix epoch, so a time zone would have no effect\nhelp: remove `zone`, or write `cron`",
            ),
            (Times::Every(WithSpan { value: (ms, _), span }), _) if *ms < 60_000 || ms % 1000 != 0 => {
                diagnostics.error(*span, "`every` is at least a minute, in whole seconds\n\
                    note: on the clouds, jointlambda checks the schedule once a minute\n\
                    help: write `every = \"1m\"`, or loop around `sleep` in one run");
            }
            _ => {}
        }
        if item.sig.inputs.len() > 1 || !item.sig.inputs.iter().all(is_tick) {
            diagnostics.error(
                &item.sig.inputs,
                "a schedule gives its workflow only the time\n\
                 note: a scheduled run has no caller that could pass other arguments\n\
                 help: write `tick: jointlambda::Tick`, or no parameter",
            );
        }
    }
}

fn is_tick(param: &FnArg) -> bool {
    let FnArg::Typed(param) = param else { return false };
    matches!(&*param.ty, Type::Path(ty) if ty.path.segments.last().is_some_and(|name| name.ident == "Tick"))
}

#[cfg(feature = "cron")]
fn cron(expression: &WithSpan<String>, schedule: &Schedule, diagnostics: &mut Diagnostics) {
    use jointlambda_calendar::{Calendar, Refusal, surprise};

    match Calendar::new(&expression.value, schedule.zone()) {
        Ok(_) => {
            if let Some(why) = surprise(&expression.value) {
                diagnostics.error(expression.span, why.replacen(": ", "\nhelp: ", 1));
            }
        }
        Err(Refusal::Expression(why)) => diagnostics.error(
            expression.span,
            format!("this is no cron expression: {why}\nhelp: write five fields, without seconds: the minute, hour, day, month and weekday, such as `\"0 3 * * MON-FRI\"`"),
        ),
        Err(Refusal::Foreign(instead)) => diagnostics.error(expression.span, format!("this is no cron expression: its first word belongs to another scheduler\nhelp: {instead}")),
        Err(Refusal::NeverFires) => diagnostics.error(expression.span, "this schedule never fires\n\
            note: the expression names a day that does not exist, such as 30 February\n\
            help: name a day that exists, or write `schedule(off)`"),
        Err(Refusal::Zone) => diagnostics.error(
            schedule.zone.as_ref().unwrap_or(expression).span,
            "unknown time zone\nhelp: write a name of the IANA database, such as `\"Asia/Tokyo\"`",
        ),
    }
}

#[cfg(not(feature = "cron"))]
fn cron(expression: &WithSpan<String>, _: &Schedule, diagnostics: &mut Diagnostics) {
    diagnostics.error(
        expression.span,
        "`cron` needs the data of time zones\n\
         note: a binary includes the time zone data only if you ask for it\n\
         help: turn on the feature `cron` of jointlambda",
    );
}
