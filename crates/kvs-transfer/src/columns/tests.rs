use serde_json::json;

use super::*;
use crate::records::{Position, Record};

const CSV: Option<u8> = Some(b',');

/// Converts the values of a column `x`. Returns them, and the notes with the problems of misfits.
pub(super) fn convert_column(
    values: Vec<Value>,
    known: Known,
    options: ReadOptions,
    delimiter: Option<u8>,
) -> (Vec<Value>, Vec<String>) {
    let record = |(line, value): (u64, &Value)| Record {
        position: Position::Line(line),
        fields: Map::from_iter([("x".to_owned(), value.clone())]),
    };
    let records = || (2..).zip(&values).map(record);
    let (mut survey, mut notes) = (Survey::new(known, options, delimiter), Vec::new());
    records().for_each(|record| survey.add(record));
    let plan = survey.finish(&mut notes).unwrap();
    let converted = records().map(|Record { position, mut fields }| {
        notes.extend(
            plan.convert(position, &mut fields).into_iter().map(|misfit| misfit.row.to_string()),
        );
        fields.remove("x").unwrap_or_default()
    });
    (converted.collect(), notes)
}

/// Returns why the import of a CSV column `x` stops.
pub(super) fn problem(known: Known, cells: &[&str]) -> String {
    let mut survey = Survey::new(known, ReadOptions::default(), CSV);
    for (line, text) in (2..).zip(cells) {
        let fields = Map::from_iter([("x".to_owned(), json!(text))]);
        survey.add(Record { position: Position::Line(line), fields });
    }
    survey.finish(&mut Vec::new()).err().unwrap()
}

/// Checks the converted values, and that the notes contain `note`.
#[track_caller]
fn check(known: Known, options: ReadOptions, delimiter: Option<u8>, case: (Value, Value, &str)) {
    let (values, expected, note) = case;
    let (found, notes) =
        convert_column(values.as_array().unwrap().clone(), known, options, delimiter);
    assert_eq!(json!(found), expected, "{values}");
    assert!(notes.join("\n").contains(note), "{values}: {notes:?}");
}

#[test]
fn a_csv_column_gets_one_type() {
    for case in [
        (json!(["+12", " 7 ", "NA", ""]), json!([12, 7, null, null]), "x: integer"),
        (json!([".312", "1.000", "-.301", "2"]), json!([0.312, 1.0, -0.301, 2]), "x: number"),
        (json!(["1,234.5", "12,500"]), json!([1_234.5, 12_500]), "x: number"),
        (json!(["1,5", "12.500"]), json!([1.5, 12_500]), "x: number"),
        (json!(["TRUE", "false"]), json!([true, false]), "x: boolean"),
        (json!(["02134", "10001", "94110"]), json!(["02134", "10001", "94110"]), "x: string"),
        (json!(["14.9", "14.10"]), json!(["14.9", "14.10"]), "looks like a version"),
        (json!(["2.1", "2.10", "1.85"]), json!([2.1, 2.1, 1.85]), "x: number"),
        (json!(["DE", "NA", "7"]), json!(["DE", "NA", "7"]), "x: string"),
        (json!(["NA", "NA"]), json!([null, null]), "x: no values"),
        (
            json!(["81", "ill", "90"]),
            json!(["81", "ill", "90"]),
            "line 3: \"ill\" is not an integer",
        ),
        (json!(["02/09/21", "14/08/2021"]), json!(["2021-09-02", "2021-08-14"]), "two-digit years"),
        (json!(["2/9/2021", "8/14/2021"]), json!(["2021-02-09", "2021-08-14"]), "x: date"),
        (json!(["02/2006", "Nov 2002"]), json!(["2006-02-01", "2002-11-01"]), "their first day"),
        (json!(["02.2006", "11.2002"]), json!(["2006-02-01", "2002-11-01"]), "their first day"),
        (json!(["10.2006", "11.2002"]), json!([10.2006, 11.2002]), "x: number"),
        (json!(["13/01/2021", "01/13/2021"]), json!(["13/01/2021", "01/13/2021"]), "x: string"),
        (
            json!(["2021-08-14T17:00:00.5+02:00", "2021-08-15"]),
            json!(["2021-08-14T15:00:00.5Z", "2021-08-15T00:00:00.0Z"]),
            "x: datetime",
        ),
    ] {
        check(Known::default(), ReadOptions::default(), CSV, case);
    }
}

#[test]
fn a_value_with_two_readings_stops_the_import() {
    for (text, advice) in [
        ("12,500", "--decimal point (12500) or --decimal comma (12.5)"),
        ("12.500", "--decimal point (12.5) or --decimal comma (12500)"),
        ("02/09/2021", "--date-order"),
        ("14/08/55", "--years-from"),
    ] {
        let problem = problem(Known::default(), &[text]);
        assert!(problem.contains(advice), "{problem}");
    }
}

#[test]
fn json_values_change_only_in_mixed_columns_and_dates() {
    for case in [
        (json!([81, "85", "n/a", null]), json!([81, 85, null, null]), "x: integer"),
        (json!(["81", " 85", "NA"]), json!(["81", " 85", "NA"]), "x: string"),
        (json!(["Heat", 300, "Up"]), json!(["Heat", "300", "Up"]), "x: string"),
        (json!(["Jun 12 1998"]), json!(["1998-06-12"]), "x: date"),
        (json!([[1], "2", 3]), json!([[1], "2", 3]), ""),
    ] {
        check(Known::default(), ReadOptions::default(), None, case);
    }
}

#[test]
fn a_second_file_agrees_with_the_first() {
    let mut month_first = Column::inferred(ColumnType::Date);
    month_first.date_order = Some(DateOrder::Mdy);
    let [integer, string] = [ColumnType::Integer, ColumnType::String].map(Column::inferred);
    for (column, case) in [
        (string, (json!(["10001"]), json!(["10001"]), "")),
        (integer, (json!(["1.5"]), json!([1.5]), "x: number")),
        (
            integer,
            (json!(["1", "ill"]), json!([1, "ill"]), "line 3: \"ill\" in x is not an integer"),
        ),
        (month_first, (json!(["02/09/2021"]), json!(["2021-02-09"]), "")),
        (month_first, (json!(["14/08/2021"]), json!(["2021-08-14"]), "another date order")),
    ] {
        let known = Known { types: [("x".to_owned(), column)].into(), ..Known::default() };
        check(known, ReadOptions::default(), CSV, case);
    }
}

#[test]
fn options_decide() {
    let options = ReadOptions {
        date_order: Some(DateOrder::Mdy),
        decimal_mark: Some(DecimalMark::Comma),
        nulls: vec!["ill".to_owned()],
        ..ReadOptions::default()
    };
    for case in [
        (json!(["12.500", "ill"]), json!([12_500, null]), "x: integer"),
        (json!(["02/09/2021"]), json!(["2021-02-09"]), "x: date"),
    ] {
        check(Known::default(), options.clone(), CSV, case);
    }
    for (declared, case) in [
        ("x=integer", (json!(["007", "12.0"]), json!([7, 12]), "")),
        ("x=boolean", (json!(["yes", "0"]), json!([true, false]), "")),
        ("x=date:ymd", (json!(["21/08/14", "20210815"]), json!(["2021-08-14", "2021-08-15"]), "")),
    ] {
        let options = ReadOptions {
            types: [declaration(declared).unwrap()].into(),
            ..ReadOptions::default()
        };
        check(Known::default(), options, CSV, case);
    }
}
