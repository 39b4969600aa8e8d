//! One message for each mistake, and the same meaning for every reader of the file.

use super::*;

const CLOUDS: [Declared<'static>; 2] = [
    Declared { name: "AWS", provider: Provider::AWS, region: "ap-northeast-1" },
    Declared { name: "ALI", provider: Provider::ALIYUN, region: "ap-northeast-1" },
];

const BOTH: &str = "[clouds.AWS]\nprovider = \"aws\"\nregion = \"ap-northeast-1\"\ntable = \"tab\"\nbucket = \"bkt\"\n\
                    [clouds.ALI]\ngpu_type = \"fc.gpu.ada.1\"\ntable = \"ins/tub\"\nbucket = \"cup\"\nendpoint = \"http://127.0.0.1:1\"\n";
const ONE: &str = "[clouds.AWS]\ntable = \"tab\"\nbucket = \"bkt\"\nqualifier = \"live\"\n\
                   [clouds.ALI]\nsame_as = \"AWS\"\n";

fn read(text: &str) -> Result<Vec<CloudSettings>, Mistake> {
    resolve(&File::read(text)?.clouds, &CLOUDS, FILE)
}

fn refused(text: &str) -> String {
    read(text).unwrap_err().to_string()
}

#[test]
fn settings_are_in_the_order_of_the_workflow() {
    let clouds = read(BOTH).unwrap();
    let short: Vec<_> = clouds.iter().map(|cloud| (&*cloud.name, &*cloud.table, &*cloud.bucket)).collect();
    assert_eq!(short, [("AWS", "tab", "bkt"), ("ALI", "ins/tub", "cup")]);
    assert_eq!(clouds[1].endpoints.tables.as_deref(), Some("http://127.0.0.1:1"));
}

#[test]
fn all_clouds_have_one_stage() {
    let dev = BOTH.replace("[clouds.ALI]", "stage = \"dev\"\n[clouds.ALI]");
    for other in ["", "stage = \"prod\"\n"] {
        let why = refused(&format!("{dev}{other}"));
        assert!(
            why.starts_with("`[clouds.AWS]` and `[clouds.ALI]` in jointlambda.toml have different stages"),
            "{why}"
        );
    }
    assert!(read(&format!("{dev}stage = \"dev\"\n")).is_ok());
    assert!(read(&ONE.replace("[clouds.ALI]", "stage = \"dev\"\n[clouds.ALI]")).is_ok());
}

#[test]
fn each_mistake_is_one_line_with_what_to_do() {
    let cases = [
        ("[clouds]".to_owned(), "jointlambda.toml has no settings for the cloud `AWS`: add `[clouds.AWS]`"),
        ("[clouds".to_owned(), "jointlambda.toml cannot be read: line 1: "),
        (
            BOTH.replace("bucket = \"bkt\"", "buket = \"bkt\""),
            "jointlambda.toml cannot be read: line 5: unknown field `buket`",
        ),
        (BOTH.replace("bucket = \"bkt\"", ""), "`[clouds.AWS]` in jointlambda.toml has no `bucket`: add it"),
        (
            BOTH.replace("bucket = \"bkt\"", "bucket = 1"),
            "jointlambda.toml cannot be read: line 5: invalid type: integer",
        ),
        (
            BOTH.replace("ap-northeast-1", "us-east-1"),
            "`region` of `[clouds.AWS]` in jointlambda.toml is `us-east-1`, and `ap-northeast-1` in the workflow: change",
        ),
        (
            format!("{BOTH}[clouds.GCP]\ntable = \"tab\"\nbucket = \"bkt\"\n"),
            "jointlambda.toml has a cloud `GCP`, which the workflow does not have: remove `[clouds.GCP]`; it has `AWS`, `ALI`",
        ),
        (
            BOTH.replace("ins/tub", "tub"),
            "`table` of `[clouds.ALI]` in jointlambda.toml is `tub`: write `INSTANCE/TABLE`",
        ),
        // Terraform would evaluate this.
        (
            BOTH.replace("bkt", "b-${timestamp()}"),
            "`bucket` of `[clouds.AWS]` in jointlambda.toml is `b-${timestamp()}`: AWS takes 3 to 63 ",
        ),
        (
            BOTH.replace("endpoint", "secret_key"),
            "`secret_key` of `[clouds.ALI]` in jointlambda.toml looks like a secret",
        ),
        (
            BOTH.replace("ada", "hopper"),
            "`gpu_type` of `[clouds.ALI]` in jointlambda.toml is `fc.gpu.hopper.1`: write one of `fc.gpu.tesla.1`",
        ),
    ];
    for (text, expected) in cases {
        assert!(refused(&text).starts_with(expected), "{}", refused(&text));
    }
}

#[test]
fn what_is_sent_in_the_clear_stays_on_this_machine() {
    let at = |url: &str| read(&BOTH.replace("http://127.0.0.1:1", url));
    for url in [
        "https://ots.example.com",
        "http://localhost:1/x",
        "http://[::1]:1",
        "http://[::1]",
        "http://127.0.0.2",
    ] {
        assert!(at(url).is_ok(), "{url}");
    }
    for url in [
        "http://example.com",
        "http://127.0.0.1.example.com",
        "http://localhost@example.com",
        "http://localhost:80@a.b",
        "ftp://a",
        "https://a b",
        // A terminal would reverse the text after this character.
        "https://a.\u{202e}b",
    ] {
        assert!(at(url).unwrap_err().to_string().contains("write an `https://` URL"), "{url}");
    }
}

#[test]
fn traces_in_the_clear_stay_on_this_machine() {
    let at = |url: &str| File::read(&format!("[telemetry]\nsweeper = \"{url}\"\n"));
    for url in ["https://collector.example.com", "http://localhost:4318", "http://127.0.0.1:4318/v1/traces"] {
        assert!(at(url).is_ok(), "{url}");
    }
    for url in ["http://collector.example.com", "http://127.0.0.1.example.com:4318", "https://a b"] {
        assert!(at(url).unwrap_err().to_string().contains("write an `https://` URL"), "{url}");
    }
}

#[test]
fn an_account_tells_tables_of_one_name_apart() {
    let of = |account: &str| {
        read(&BOTH.replace("bucket = \"bkt\"", &format!("bucket = \"bkt\"\naccount = \"{account}\"")))
    };
    let places = ["111122223333", "444455556666"].map(|account| of(account).unwrap()[0].place());
    assert_eq!(places[0], "aws/ap-northeast-1/111122223333/tab");
    assert_ne!(places[0], places[1]);
    assert_eq!(read(BOTH).unwrap()[0].place(), "aws/ap-northeast-1/tab");
    assert!(of("1111").unwrap_err().to_string().ends_with("is `1111`: write its 12 digits, in quotes"));

    // On Alibaba Cloud the instance identifies a table.
    let named = read(&BOTH.replace("gpu_type = \"fc.gpu.ada.1\"", "account = \"1234567890123456\""));
    assert_eq!(named.unwrap()[1].place(), read(BOTH).unwrap()[1].place());
}

#[test]
fn a_cloud_that_is_the_same_as_another_has_all_of_it() {
    let clouds = read(ONE).unwrap();
    assert_eq!(clouds[0], clouds[1]);
    assert_eq!((clouds[1].provider, &*clouds[1].table), (Provider::AWS, "tab"));
}

#[test]
fn a_cloud_that_cannot_be_the_same_is_refused() {
    let same = |of: &str, more: &str| {
        refused(&ONE.replace("same_as = \"AWS\"", &format!("same_as = \"{of}\"{more}")))
    };
    let begin = "`[clouds.ALI]` in jointlambda.toml is to be the same as";
    assert_eq!(
        same("GCP", ""),
        format!("{begin} `GCP`, which the workflow does not have: name one of `AWS`")
    );
    assert_eq!(same("ALI", ""), format!("{begin} `ALI`, which it is anyway: name one of `AWS`"));
    let own = "and has `table` of its own: remove `same_as`, or everything else of `[clouds.ALI]`";
    assert_eq!(same("AWS", "\ntable = \"tab\""), format!("{begin} `AWS`, {own}"));
    let circle = refused("[clouds.AWS]\nsame_as = \"ALI\"\n[clouds.ALI]\nsame_as = \"AWS\"\n");
    assert!(circle.ends_with("say where one of the two is, and remove its `same_as`"), "{circle}");
    let nowhere = refused("[clouds.ALI]\nsame_as = \"AWS\"\n");
    assert_eq!(nowhere, "jointlambda.toml has no settings for the cloud `AWS`: add `[clouds.AWS]`");
}

#[test]
fn a_qualifier_is_an_alias_where_there_are_any() {
    for version in ["3", "$LATEST", ""] {
        let why = refused(&ONE.replace("live", version));
        assert!(why.contains(&format!("is `{version}`: write letters, digits")), "{why}");
    }
    let why = refused(&BOTH.replace("table = \"ins/tub\"", "table = \"ins/tub\"\nqualifier = \"live\""));
    assert!(why.ends_with("remove it: functions there are invoked by no alias"), "{why}");
}

#[test]
fn a_table_that_run_rows_have_moved_from_is_of_no_cloud() {
    let moved =
        format!("{BOTH}[[moved_from]]\nprovider = \"aws\"\nregion = \"us-east-1\"\ntable = \"old\"\n");
    assert_eq!(read(&moved), read(BOTH));
    let old = File::read(&moved).unwrap().moved_from.remove(0);
    assert_eq!(old.settings().place(), "aws/us-east-1/old");
    assert_eq!(HomeTable::of(&old.settings()), old);
    let of_account = HomeTable { account: Some("111122223333".to_owned()), ..old.clone() };
    let of_another = HomeTable { account: Some("444455556666".to_owned()), ..old.clone() };
    assert!(old.is_same(&of_account) && !of_account.is_same(&of_another));
    assert!(refused(&format!("{moved}endpoint = \"http://a.b\"\n")).contains("`[[moved_from]]`"));
    let why =
        refused(&moved.replace("provider = \"aws\"\nregion = \"us", "provider = \"gcp\"\nregion = \"us"));
    assert!(why.contains("there is no provider `gcp`: there are aws, aliyun, server"), "{why}");
    assert!(refused(&moved.replace("\nregion = \"us-east-1\"", "")).contains("missing field `region`"));
    let why = refused(&moved.replace("us-east-1", "us-east-1a"));
    assert!(
        why.starts_with("`region` of `[[moved_from]]` in jointlambda.toml is `us-east-1a`: AWS"),
        "{why}"
    );
    let why = refused(&moved.replace("\"old\"", "\"my old\""));
    assert!(why.starts_with("`table` of `[[moved_from]]` in jointlambda.toml is `my old`: AWS"), "{why}");
}

const SERVER: [Declared<'static>; 2] = [
    Declared { name: "HOME", provider: Provider::SERVER, region: "home" },
    Declared { name: "AWS", provider: Provider::AWS, region: "ap-northeast-1" },
];

fn on_server(text: &str) -> Result<Vec<CloudSettings>, Mistake> {
    resolve(&File::read(text)?.clouds, &SERVER, FILE)
}

#[test]
fn a_server_has_a_database_and_every_cloud_can_be_one() {
    let text = "[clouds.HOME]\ndatabase = \"postgres://jl@db.example.org:5433/runs?sslmode=require\"\n\
                [clouds.AWS]\ndatabase = \"postgresql://127.0.0.1/other\"\n";
    let clouds = on_server(text).unwrap();
    assert_eq!(clouds[0].database(), Some("postgres://jl@db.example.org:5433/runs?sslmode=require"));
    let places: Vec<_> = clouds.iter().map(CloudSettings::place).collect();
    assert_eq!(places, ["server/home/runs", "server/ap-northeast-1/other"]);
    let other_way = text.replace("db.example.org:5433", "localhost");
    assert_eq!(on_server(&other_way).unwrap()[0].place(), places[0], "an address is one of a machine");
    let same = "[clouds.HOME]\ndatabase = \"postgres://h/d\"\n[clouds.AWS]\nsame_as = \"HOME\"\n";
    let clouds = on_server(same).unwrap();
    assert_eq!(clouds[0], clouds[1]);
}

#[test]
fn a_list_of_databases_is_checked_without_repeating_a_password() {
    let of =
        |list: &[&str]| on_server(&format!("clouds.HOME.database = {list:?}\nclouds.AWS.same_as = \"HOME\""));
    let first = "postgres://a/runs";
    assert_eq!(
        of(&[first, "postgres://b/more"]).unwrap()[0].database(),
        Some("postgres://a/runs postgres://b/more")
    );
    for (list, why) in [
        (&[][..], "is not a PostgreSQL URL"),
        (&[first, first], "is listed twice"),
        (&[first; 17], "has 17 shards"),
        (&[first, "$OTHER"], "name one variable"),
        (&[first, "mysql://jl:hunter2@b/runs"], "shard 2 of"),
        (&[first, "host=b password=hunter2"], "is not a PostgreSQL URL"),
        (&[first, "postgres://jl:hunter2@b/runs"], "has a password"),
    ] {
        let error = of(list).unwrap_err().to_string();
        assert!(error.contains(why) && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn a_password_is_no_setting_and_is_not_repeated() {
    let at = |address: &str| {
        let text = format!("[clouds.HOME]\ndatabase = \"{address}\"\n[clouds.AWS]\nsame_as = \"HOME\"\n");
        on_server(&text).unwrap_err().to_string()
    };
    for address in [
        "postgres://jl:hunter2@db/runs",
        "postgres://jl:hunter2/@@db/runs",
        "postgres://jl:hunter2?@db/runs",
        "postgresql://jl@db/runs?sslmode=require&password=hunter2",
    ] {
        let said = at(address);
        assert_eq!(
            said,
            "`database` of `[clouds.HOME]` in jointlambda.toml has a password: remove it; it comes from PGPASSWORD, \
             PGPASSFILE, or the whole URL in JOINTLAMBDA_DATABASE_HOME; or write '$DATABASE_URL' to read the URL from DATABASE_URL; \
             the settings are meant to be committed, so they must hold no secret"
        );
    }
    assert!(!at("jl:hunter2@db").contains("hunter2"));
    for address in ["postgres://db", "postgres://db/", "postgres:///runs", "postgres://d b/runs"] {
        assert!(at(address).ends_with("write `postgres://USER@HOST/DATABASE`"), "{}", at(address));
    }
    assert!(at("postgres://db/a%20b").contains("a server of your own takes 1 to 63 letters"));
}

#[test]
fn an_address_may_name_a_socket_or_a_variable() {
    let at = |address: &str| {
        let text = format!("[clouds.HOME]\ndatabase = \"{address}\"\n[clouds.AWS]\nsame_as = \"HOME\"\n");
        let variables = |name: &str| match name {
            "URL" => Some("postgres://jl:hunter2@db/shop".to_owned()),
            "TOKEN" => Some("hunter2".to_owned()),
            _ => None,
        };
        let clouds = resolve_with(&File::read(&text).unwrap().clouds, &SERVER, FILE, &variables);
        // What a variable holds may be a secret.
        assert!(!format!("{clouds:?}").contains("hunter2"), "{clouds:?}");
        clouds.map(|clouds| clouds[0].place()).map_err(|mistake| mistake.to_string())
    };
    assert_eq!(at("postgresql:///runs?host=/var/run/postgresql").unwrap(), "server/home/runs");
    assert!(at("$JOINTLAMBDA_NOT_SET").unwrap_err().contains("`$JOINTLAMBDA_NOT_SET`, which is not set"));
    assert_eq!(at("$URL").unwrap(), "server/home/shop");
    assert!(at("$TOKEN").unwrap_err().contains("is not a PostgreSQL URL"));
}

#[test]
fn what_a_server_does_not_have_is_refused() {
    let text = "[clouds.HOME]\ntable = \"t\"\nbucket = \"b\"\n[clouds.AWS]\nsame_as = \"HOME\"\n";
    let none = on_server(text).unwrap_err().to_string();
    assert_eq!(none, "`[clouds.HOME]` in jointlambda.toml has no `database`: add it");
    let both = text.replace("bucket = \"b\"", "database = \"postgres://h/d\"");
    let both = on_server(&both).unwrap_err().to_string();
    assert!(
        both.starts_with("`table` of `[clouds.HOME]` in jointlambda.toml is set together with `database`"),
        "{both}"
    );
}
