//! Opens and closes a `<dialog>`. The browser traps the focus in it, closes it on Escape, and gives the focus back.

use wasm_bindgen::prelude::*;

use super::query_selector;

#[wasm_bindgen]
extern "C" {
    type Dialog;
    #[wasm_bindgen(method, catch, js_name = showModal)]
    fn show_modal(this: &Dialog) -> Result<(), JsValue>;
    #[wasm_bindgen(method)]
    fn close(this: &Dialog);

    type Popover;
    #[wasm_bindgen(method, js_name = hidePopover)]
    fn hide_popover(this: &Popover);
}

/// Opens the dialog with this selector.
pub fn open(selector: &str) {
    // This returns the focus to a visible control, to which the dialog can return it in turn.
    close_popovers();
    if let Some(dialog) = query_selector(selector) {
        // This fails only if the dialog is already open.
        let _ = dialog.unchecked_into::<Dialog>().show_modal();
    }
}

/// Closes the dialog that matches `selector`.
pub fn close(selector: &str) {
    if let Some(dialog) = query_selector(selector) {
        dialog.unchecked_into::<Dialog>().close();
    }
}

/// Closes the outermost open popover, and with it those inside it.
pub fn close_popovers() {
    if let Some(popover) = query_selector(":popover-open") {
        popover.unchecked_into::<Popover>().hide_popover();
    }
}
