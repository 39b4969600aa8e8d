//! The workflow on the example's own site.

use jointlambda::{Embedded, testing};

use crate::{Crawl, Crawler, crawler, site};

/// The input for a new site, which answers at most `places` requests at once.
fn crawl(places: usize) -> Crawl {
    Crawl { site: site::serve(places).unwrap(), from: "/".to_owned(), depth: 4, at_once: site::PLACES }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_distributed_run_gives_the_table_of_the_plain_run_and_of_the_readme() {
    // The direct call retries nothing, so a request too many would be visible.
    let plain = crawler(crawl(site::PLACES)).await;
    let distributed = Embedded::<Crawler>::in_memory().run("key", crawl(site::PLACES)).await.unwrap();
    assert_eq!(distributed, plain);
    let readme = include_str!("../README.md");
    let shown: Vec<_> =
        readme.lines().filter_map(|line| line.strip_prefix("  \"")?.split('"').next()).collect();
    assert_eq!(plain.unwrap(), shown);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_refuses_more_requests_than_it_has_places() {
    // With one place, it would depend on the order of arrival whether two requests meet.
    let table = crawler(crawl(0)).await.unwrap();
    assert!(table.iter().any(|line| line.contains("the site is busy")), "{table:#?}");
}

#[test]
fn a_cloud_that_is_down_costs_lines_and_not_the_crawl() {
    let table = testing::Conditions::default().down("ALI").run::<Crawler>(crawl(site::PLACES)).unwrap();
    assert_eq!(table.unwrap(), ["---  /  it had no outcome within 1h  →"]);
}

#[test]
fn the_table_is_the_same_under_every_single_fault() {
    // Leave the slow page out. The site has extra places for duplicate calls, which `at_most` does not count.
    let crawl = Crawl { from: "/beds.html".to_owned(), depth: 2, ..crawl(16) };
    let expected = [
        "200  /beds.html   The beds         → / /basil.html /mint.html /thyme.html",
        "200  /            The herb garden  → /almanac.html /beds.html /guestbook.html /tools.html",
        "200  /basil.html  Basil            → /beds.html /tools.html",
        "200  /mint.html   Mint             → /beds.html /old-map.html",
        "200  /thyme.html  Thyme            → /beds.html",
    ];
    testing::every_fault::<Crawler>(crawl, |ended| assert_eq!(ended.unwrap().unwrap(), expected));
}
