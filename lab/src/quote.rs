//! Quotes a client's command in a sentence, so that display code can leave its keys and values alone.

/// Follows a closing quotation mark that is part of the quoted text. It is invisible.
const WORD_JOINER: char = '\u{2060}';

/// Puts `text` in quotation marks.
pub(crate) fn quoted(text: &str) -> String {
    let mut quotation = String::from('“');
    for character in text.chars() {
        quotation.push(character);
        if character == '”' {
            quotation.push(WORD_JOINER);
        }
    }
    quotation.push('”');
    quotation
}

/// Applies `rewrite` to the parts of `sentence` that are outside quotation marks.
#[must_use]
pub fn rewrite_unquoted(sentence: &str, rewrite: &dyn Fn(&str) -> String) -> String {
    let mut result = String::new();
    let mut unquoted = String::new();
    let mut is_quoted = false;
    for (offset, character) in sentence.char_indices() {
        if !is_quoted && character != '“' {
            unquoted.push(character);
            continue;
        }
        if !is_quoted {
            result.push_str(&rewrite(&unquoted));
            unquoted.clear();
        }
        result.push(character);
        is_quoted = character != '”' || sentence[offset + character.len_utf8()..].starts_with(WORD_JOINER);
    }
    result + &rewrite(&unquoted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_text_is_never_rewritten() {
        for text in ["", "c1", "a” n2", "a” c1's “b", "”", "“", "”\u{2060}"] {
            let quotation = quoted(text);
            let sentence = format!("a {quotation} b {quotation} c");
            assert_eq!(rewrite_unquoted(&sentence, &str::to_uppercase), format!("A {quotation} B {quotation} C"));
        }
    }
}
