//! Which functions a value meets whose unit changes, after rollbacks and returns.

use jointlambda_lock::{Error, File, Function, Move, Recipe, Version};

use crate::upgrade::{released, version, world::lock_of};

macro_rules! bodies {
    ($($name:ident { $($body:tt)* })*) => {$(
        version!($name {
            #[workflow(lock = "empty.lock")]
            pub(crate) async fn run(total: u64) -> u64 {
                sleep("1h").await;
                $($body)*
                total
            }
        });
    )*};
}

bodies! {
    a {}
    b { note("b").await; }
    c { note("c").await; note("c").await; }
    d { note("d").await; note("d").await; note("d").await; }
}

version!(in_cents {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(cents: u64) -> u64 {
        sleep("1h").await;
        cents
    }
});

version!(in_mills {
    #[workflow(lock = "empty.lock")]
    pub(crate) async fn run(mills: u64) -> u64 {
        sleep("1h").await;
        note("mills").await;
        mills * 2
    }
});

fn sources() -> [Version; 4] {
    [released!(a), released!(b), released!(c), released!(d)].map(|[one]| lock_of(one).versions.remove(0))
}

fn function(name: &'static str, from: &Version) -> Function {
    let (hash, shape) = (from.hash.to_string().leak(), from.variables[0].shape);
    Function { name, from: hash, target: "var = total".to_owned(), params: &["total"], shape }
}

fn lock(file: &mut File, source: &Version, functions: &[Function]) {
    file.record("run", source, functions, false).unwrap();
}

/// The functions that `total` meets, in their order, or the refusal.
fn met(file: &File, functions: &[Function], from: &Version) -> Result<Vec<&'static str>, String> {
    let route = Move::new(file, functions, file.position(from.hash).unwrap()).unwrap();
    let plan = route.plan(0).map_err(|refusal| refusal.to_string())?;
    let (mut names, mut recipe) = (Vec::new(), &plan.variables[0]);
    while let Recipe::Call(index, params) = recipe {
        names.insert(0, functions[*index].name);
        recipe = &params[0];
    }
    Ok(names)
}

#[test]
fn a_return_to_an_abandoned_definition_converts_once() {
    let ([a, b, c, _], mut file) = (sources(), File::default());
    // Only `b` has cents.
    lock(&mut file, &a, &[]);
    lock(&mut file, &b, &[function("to_cents", &a)]);
    lock(&mut file, &a, &[function("to_dollars", &b)]);
    lock(&mut file, &c, &[function("to_dollars", &b)]);

    let functions = [function("to_cents", &a), function("to_cents", &c)];
    lock(&mut file, &b, &functions[..1]);
    assert!(met(&file, &functions[..1], &c).unwrap_err().contains(functions[1].from));
    lock(&mut file, &b, &functions);
    assert_eq!(
        [&a, &c].map(|from| met(&file, &functions, from)),
        [Ok(vec!["to_cents"]), Ok(vec!["to_cents"])]
    );
}

#[test]
fn a_way_back_to_a_sibling_meets_no_run_of_their_parent() {
    let ([a, b, c, _], mut file) = (sources(), File::default());
    // Only `c` has cents.
    for source in [&a, &b, &a] {
        lock(&mut file, source, &[]);
    }
    lock(&mut file, &c, &[function("to_cents", &a)]);

    let functions = [function("to_dollars", &c)];
    lock(&mut file, &b, &functions);
    assert_eq!([&a, &c].map(|from| met(&file, &functions, from)), [Ok(vec![]), Ok(vec!["to_dollars"])]);
}

#[test]
fn a_way_back_is_followed_by_the_functions_of_later_edits() {
    let ([a, b, c, d], mut file) = (sources(), File::default());
    // `b` and `d` have cents.
    lock(&mut file, &a, &[]);
    lock(&mut file, &b, &[function("to_cents", &a)]);
    let functions = [function("to_dollars", &b), function("to_cents", &c)];
    lock(&mut file, &a, &functions[..1]);
    lock(&mut file, &c, &functions[..1]);
    lock(&mut file, &d, &functions);
    assert_eq!(met(&file, &functions, &b), Ok(vec!["to_dollars", "to_cents"]));

    // The way back leads to `a`, and the next edit begins there.
    assert!(matches!(file.forget(&a.hash.to_string()), Err(Error::Needed { .. })));
}

#[test]
fn a_way_back_that_is_removed_and_restored_leads_where_it_did() {
    let [a, b, c, _] = sources();
    let mut file = File::default();
    lock(&mut file, &a, &[]);
    lock(&mut file, &b, &[function("to_cents", &a)]);

    let functions = [function("to_dollars", &b), function("to_mills", &a)];
    lock(&mut file, &a, &functions[..1]);
    lock(&mut file, &c, &functions[1..]);
    let refusal = met(&file, &functions[1..], &b).unwrap_err();
    assert!(refusal.contains(&format!("as {} has it", a.hash)), "{refusal}");

    lock(&mut file, &c, &functions);
    assert_eq!(met(&file, &functions, &b), Ok(vec!["to_dollars", "to_mills"]));
}

#[test]
fn a_way_back_to_a_definition_that_is_rolled_back_too_is_written_again() {
    let ([a, b, c, _], mut file) = (sources(), File::default());
    lock(&mut file, &a, &[]);
    lock(&mut file, &b, &[function("to_cents", &a)]);
    lock(&mut file, &c, &[function("to_mills", &b)]);
    let functions = [function("from_mills", &c), function("to_dollars", &b)];
    lock(&mut file, &b, &functions[..1]);

    lock(&mut file, &a, &functions);
    assert!(met(&file, &functions, &c).unwrap_err().contains("remove that function"));

    lock(&mut file, &a, &functions[1..]);
    lock(&mut file, &a, &functions);
    assert_eq!(met(&file, &functions, &c), Ok(vec!["from_mills"]));
}

#[test]
fn a_forgotten_definition_does_not_take_its_conversion_along() {
    let ([a, b, c, _], mut file) = (sources(), File::default());
    let functions = [function("to_cents", &a), function("add_tax", &b)];
    lock(&mut file, &a, &[]);
    lock(&mut file, &b, &functions[..1]);
    lock(&mut file, &c, &functions);
    assert_eq!(met(&file, &functions, &a), Ok(vec!["to_cents", "add_tax"]));

    assert!(matches!(file.forget(functions[1].from), Err(Error::Needed { .. })));
    functions.iter().for_each(|function| file.forget(function.from).unwrap());
}

#[test]
fn a_way_back_from_a_renamed_value_meets_no_run_from_before_that_edit() {
    let ([a, b, ..], mut file) = (sources(), File::default());
    let renamed = lock_of(released!(in_cents)[0]).versions.remove(0);
    lock(&mut file, &a, &[]);
    lock(&mut file, &b, &[]);
    lock(&mut file, &renamed, &[Function { target: "var = cents".to_owned(), ..function("to_cents", &b) }]);

    let functions = [Function { params: &["cents"], ..function("to_dollars", &renamed) }];
    lock(&mut file, &a, &functions);
    assert_eq!([&b, &renamed].map(|from| met(&file, &functions, from)), [Ok(vec![]), Ok(vec!["to_dollars"])]);
}

#[test]
fn a_way_back_is_followed_by_an_edit_that_renames_the_value() {
    let ([a, ..], mut file) = (sources(), File::default());
    let [cents, mills] =
        [released!(in_cents), released!(in_mills)].map(|[one]| lock_of(one).versions.remove(0));
    lock(&mut file, &a, &[]);
    lock(&mut file, &cents, &[Function { target: "var = cents".to_owned(), ..function("to_cents", &a) }]);

    let functions = [
        Function { params: &["cents"], ..function("to_dollars", &cents) },
        Function { target: "var = mills".to_owned(), ..function("to_mills", &a) },
    ];
    lock(&mut file, &a, &functions[..1]);
    lock(&mut file, &mills, &functions);
    assert_eq!(met(&file, &functions, &cents), Ok(vec!["to_dollars", "to_mills"]));
    assert!(met(&file, &functions[1..], &cents).is_err());
}

#[test]
fn a_way_back_from_a_renamed_value_is_followed_by_the_functions_of_later_edits() {
    let ([a, b, ..], mut file) = (sources(), File::default());
    let cents = lock_of(released!(in_cents)[0]).versions.remove(0);
    lock(&mut file, &a, &[]);
    lock(&mut file, &cents, &[Function { target: "var = cents".to_owned(), ..function("to_cents", &a) }]);

    let functions =
        [Function { params: &["cents"], ..function("to_dollars", &cents) }, function("to_mills", &a)];
    lock(&mut file, &a, &functions[..1]);
    lock(&mut file, &b, &functions);
    assert_eq!(met(&file, &functions, &cents), Ok(vec!["to_dollars", "to_mills"]));
}
