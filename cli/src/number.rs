//! Parsing of integer arguments.

use std::ops::RangeInclusive;

use clap::Command;

/// Reads a whole number of this range.
pub fn whole<N: TryFrom<u64> + 'static>(
    range: RangeInclusive<u64>,
) -> impl Fn(&str) -> Result<N, String> + Clone + Send + Sync + 'static {
    move |text| {
        let number = text.parse::<u64>().ok().filter(|number| range.contains(number));
        number
            .and_then(|number| N::try_from(number).ok())
            .ok_or_else(|| format!("write a whole number from {} to {}", range.start(), range.end()))
    }
}

/// Takes `-1` for the value of the option before it, which then says what it wants, and not for an unknown option.
pub fn with_negative_numbers(command: Command) -> Command {
    let command = command.mut_args(|option| match option.get_action().takes_values() {
        true => option.allow_negative_numbers(true),
        false => option,
    });
    command.mut_subcommands(with_negative_numbers)
}
