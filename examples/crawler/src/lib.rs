//! Reads the pages of a site, a few at once, and lists their links.

use jointlambda::prelude::*;

mod flags;
mod http;
mod page;
pub mod site;
#[cfg(test)]
mod tests;

pub use flags::CrawlerFlags;
pub use page::Page;
pub use workflow::*;

/// The input of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Crawl {
    /// The address of the site, without a path.
    pub site: String,
    /// The path of the first page.
    pub from: String,
    /// How many levels of links to follow. 1 reads only the first page.
    pub depth: u32,
    /// How many pages to request at once.
    pub at_once: usize,
}

#[jointlambda::workflow_mod]
mod workflow {
    use super::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Reads the pages of a site, a few at once, and says what links where.
    #[workflow]
    pub async fn crawler(crawl: Crawl) -> Result<Vec<String>> {
        let Crawl { site, from, mut depth, at_once } = crawl;
        let forbidden = robots(site.clone()).await?;
        let mut pages: Vec<Page> = Vec::new();
        let mut next = vec![from];
        while depth > 0 && !next.is_empty() {
            depth -= 1;
            let found = fan_out(next, async |path| {
                // If a page fails for any reason, the table shows that, and the crawl continues. The limit is
                // longer than a sweep needs to repair a lost call.
                match catch(fetch(site.clone(), path.clone())).within("1 hour").await {
                    Ok(Ok(page)) => page,
                    Ok(Err(error)) => Page::unread(path, error),
                    Err(failed) => Page::unread(path, failed),
                }
            })
            .at_most(at_once)
            .await;
            pages.extend(found);
            next = Page::unseen(&pages, &forbidden);
        }
        Ok(table(pages).await)
    }

    /// Reads the paths that crawlers must not visit.
    ///
    /// # Errors
    /// The site does not answer.
    #[function(on = AWS)]
    pub async fn robots(site: String) -> Result<Vec<String>> {
        let (status, text) = http::get(format!("{site}/robots.txt")).await?;
        let rules = text.lines().filter(|_| status == 200).filter_map(|line| line.strip_prefix("Disallow:"));
        Ok(rules.map(str::trim).filter(|path| !path.is_empty()).map(str::to_owned).collect())
    }

    /// Reads a page. If the site is busy, the call is retried a little later.
    ///
    /// # Errors
    /// The site does not answer, or stays busy.
    #[function(on = ALI, retry(attempts = 4, backoff = "100ms"))]
    pub async fn fetch(site: String, path: String) -> Result<Page> {
        match http::get(format!("{site}{path}")).await? {
            (429, _) => Err(Error::new("the site is busy")),
            (status, html) => Ok(Page::read(path, status, &html)),
        }
    }

    /// Formats one line for each page.
    #[function(on = AWS)]
    pub async fn table(pages: Vec<Page>) -> Vec<String> {
        Page::table(&pages)
    }
}
