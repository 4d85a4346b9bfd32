//! Tests of the inline markup.

use super::*;

fn parse_text(text: &str) -> Parsed<'_> {
    parse(text, |name| (name == "leader").then_some(0))
}

/// Writes each styled span as `{styles:text}`.
fn outline(text: &str) -> String {
    let mut outline = String::new();
    for span in parse_text(text).spans {
        let flags = [(span.code, "c"), (span.strong, "s"), (span.emphasis, "e"), (span.term.is_some(), "t")];
        let mut styles: String = flags.iter().filter(|(is_set, _)| *is_set).map(|(_, letter)| *letter).collect();
        if let Some(href) = &span.href {
            styles += &format!("<{href}>");
        }
        outline += &if styles.is_empty() { span.text } else { format!("{{{styles}:{}}}", span.text) };
    }
    outline
}

#[test]
fn subset_becomes_spans() {
    for (text, expected) in [
        ("between **etcd-1** and *the* _old_ __one__.", "between {s:etcd-1} and {e:the} {e:old} {s:one}."),
        ("***both***, **a *b***, *a **b** c*", "{se:both}, {s:a }{se:b}, {e:a }{se:b}{e: c}"),
        ("_snake_case_ (*x*) “*ü*” 这是**重要**的", "{e:snake_case} ({e:x}) “{e:ü}” 这是{s:重要}的"),
        ("`--pre-vote`, `` `a` ``, `*a* [[leader]] \\`", "{c:--pre-vote}, {c:`a`}, {c:*a* [[leader]] \\}"),
        (
            "See [the `x` report](https://a.org/b_(c)).",
            "See {<https://a.org/b_(c)>:the }{c<https://a.org/b_(c)>:x}{<https://a.org/b_(c)>: report}.",
        ),
        ("**[a](b)** [c [1]](../d#e:f) [](g)", "{s<b>:a} {<../d#e:f>:c [1]} {<g>:g}"),
        ("[a [b](c) d](e) [*f](g) h*", "[a {<c>:b} d](e) {<g>:*f} h*"),
        ("[me](MAILTO:a@b.org) [https://a.org](/b)", "{<MAILTO:a@b.org>:me} {</b>:https://a.org}"),
        ("(https://a.org/_b_/c). “http://d”", "({<https://a.org/_b_/c>:https://a.org/_b_/c}). “{<http://d>:http://d}”"),
        ("**[[Leaders|leader]]** [[leader]](n1) [[[leader]]](a)", "{st:Leaders} {t:leader}(n1) {t<a>:leader}"),
        ("\\*a\\* \\[b](c) \\[[leader]] \\\\ \\d", "*a* [b](c) [[leader]] \\ \\d"),
    ] {
        assert_eq!(outline(text), expected);
    }
}

#[test]
fn other_text_is_literal() {
    for text in [
        "2 * 3 * 4",
        "2*3*4 and (a+b)*(c+d)*(e)",
        "a_b_c and größe_ü_ä",
        "*.toml, *.rs and user/*/a/*",
        "**open *too, `tick, [bracket](",
        "****a****",
        "[1.7 s] (a) [a] (b) [a](b c) [[step]]",
        "![image](a.png) <b onclick=x>&amp;</b> # heading",
        "http:// xhttp://a",
        "",
    ] {
        assert_eq!(outline(text), text);
    }
}

#[test]
fn script_urls_never_become_links() {
    for url in [
        "javascript:alert(1)",
        "JaVaScRiPt:alert(1)",
        "\u{1}javascript:alert(1)",
        "java\0script:alert(1)",
        "javascript\\:alert(1)",
        "data:text/html,x",
        "vbscript:x",
        "blob:x",
        "file:///etc/passwd",
        "a\"onclick=\"x",
        "<javascript:x>",
        "",
    ] {
        let text = format!("[a]({url})");
        let parsed = parse_text(&text);
        assert!(parsed.spans.iter().all(|span| span.href.is_none()), "{url}");
        assert_eq!(parsed.rejected_urls, [url]);
    }
    for text in ["[a]( javascript:x)", "[a](java\tscript:x)", "[a](java\nscript:x)", "[a](\u{a0}javascript:x)"] {
        assert_eq!(outline(text), text);
    }
}

#[test]
fn unknown_terms_are_listed_outside_code() {
    assert_eq!(parse_text("[[a|boss]] `[[page]]` [[leader]]").unknown_terms, ["boss"]);
}

#[test]
fn long_link_has_one_copy_of_its_url() {
    assert_eq!(outline(&format!("[{}](b)", "`a` ".repeat(1_000))), format!("{{<b>:{}}}", "a ".repeat(1_000)));
}

#[test]
fn plain_keeps_urls() {
    assert_eq!(plain("**See** [the `x` report](/a), https://b.org"), "See the x report (/a), https://b.org");
}

/// All sequences of five tokens parse, keep their letters, and have only allowed URLs.
#[test]
fn token_sequences_lose_no_letters() {
    let tokens = ["*", "**", "`", "[", "](a)", "](j:)", "\\", " ", "ü"];
    for number in 0..tokens.len().pow(5) {
        let text: String = (0..5).map(|digit| tokens[number / tokens.len().pow(digit) % tokens.len()]).collect();
        let spans = parse_text(&text).spans;
        let shown: String = spans.iter().map(|span| &*span.text).collect();
        assert_eq!(shown.matches(['ü', 'j']).count(), text.matches(['ü', 'j']).count(), "{text}");
        assert!(spans.iter().all(|span| span.href.as_deref().is_none_or(|href| href == "a")), "{text}");
    }
}
