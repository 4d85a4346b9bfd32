//! The laboratory's section of the help dialog: the symbol legend. The shell lists the keyboard shortcuts above it.

use yew::prelude::*;

use super::text;

/// Renders the legend of symbols and messages.
pub fn symbol_legend() -> Html {
    html! {
        <>
            { legend_section(text::SYMBOLS_TITLE, &text::SYMBOLS) }
            { legend_section(text::MESSAGES_TITLE, &text::MESSAGES) }
        </>
    }
}

fn legend_section(title: &'static str, symbols: &[(&'static str, &'static str)]) -> Html {
    html! {
        <>
            <h3>{ title }</h3>
            <dl class="signs">
                { for symbols.iter().map(|(symbol, meaning)| html! { <div key={*symbol}><dt>{ *symbol }</dt><dd>{ *meaning }</dd></div> }) }
            </dl>
        </>
    }
}
