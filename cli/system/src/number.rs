//! Parsing of integer arguments.

use std::ops::RangeInclusive;

use clap::{Arg, Command};

/// Returns a parser for integers in `range`.
pub fn integer<N: TryFrom<u64> + 'static>(
    range: RangeInclusive<u64>,
) -> impl Fn(&str) -> Result<N, String> + Clone + Send + Sync + 'static {
    move |text| {
        if let Ok(number) = text.parse::<u64>()
            && range.contains(&number)
            && let Ok(converted) = N::try_from(number)
        {
            return Ok(converted);
        }
        Err(format!("expected an integer from {} to {}", range.start(), range.end()))
    }
}

/// Makes clap parse `-1` as an option's value rather than as an unknown flag, so that the error names the valid range.
pub fn with_negative_numbers(command: Command) -> Command {
    command.mut_args(allow_negative_value).mut_subcommands(with_negative_numbers)
}

fn allow_negative_value(option: Arg) -> Arg {
    if option.get_action().takes_values() { option.allow_negative_numbers(true) } else { option }
}
