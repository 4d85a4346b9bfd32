//! The other pages, as options of the scenario picker.

use yew::prelude::*;

use crate::js;
use crate::words::bar::{OTHER_PAGES, PAGES};

/// A page's URL, title and search keywords.
pub type Page = &'static (&'static str, &'static str, &'static str);

/// Returns the pages in which every typed word is a prefix of a keyword. An empty query matches nothing.
pub fn fitting(typed: &str) -> Vec<Page> {
    let typed = typed.to_lowercase();
    let fits = |words: &str| typed.split_whitespace().all(|start| words.split(' ').any(|word| word.starts_with(start)));
    PAGES.iter().filter(|(.., words)| !typed.trim().is_empty() && fits(words)).collect()
}

/// The id of a page's option.
pub fn id(page: Page) -> String {
    format!("page-{}", page.0)
}

/// The group of options. `marked` is the page that Enter opens.
pub fn options(pages: &[Page], marked: Option<Page>) -> Html {
    let option = |page: &Page| {
        let page = *page;
        let open = Callback::from(move |_: MouseEvent| js::shell::go_to(page.0));
        html! { <div role="option" id={id(page)} aria-selected={(marked == Some(page)).to_string()} onclick={open}>{ page.1 }</div> }
    };
    html! {
        if !pages.is_empty() {
            <div role="group" aria-label={OTHER_PAGES}><p aria-hidden="true">{ OTHER_PAGES }</p>{ for pages.iter().map(option) }</div>
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keyword_finds_only_its_page() {
        let found = |typed| fitting(typed).iter().map(|page| page.0).collect::<Vec<_>>();
        for (typed, address) in
            [("map", "map.html"), ("Agent", "map.html"), ("etcd", "analysis.html"), ("docs", "docs/")]
        {
            assert_eq!(found(typed), [address]);
        }
        assert!(found(" ").is_empty() && found("etcd map").is_empty());
    }
}
