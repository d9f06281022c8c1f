"""Turns an uploaded file into text. `extractor` is the entry point.

* `detection` tells the format from the content, and then from the name.
* `plain_text` decodes and cleans text; `legacy_encodings` guesses the encoding of what is not Unicode.
* `parser_process` gives every other format to a new child process, in which one of the `parsers` runs.
* `markup` writes the Markdown that parsers return, and `unread` names what they leave out.

## File formats

Text may be in UTF-8, UTF-16 or a legacy encoding. A text file is a table if its name ends in `.csv`, `.tsv`, `.tab` or `.psv`, or if it is
a `.txt` with as many tabs in each line. Names match in either Unicode form. An upload with `old_name` renames a file in one write, and
erases its past.

| in the file | in the passage |
|---|---|
| a merged cell | its value in every row and column that it covers |
| a negative number that Excel shows only in red; a date in Excel | -420.00; 2024-01-31 |
| struck text; tracked deletions and hidden text | `~~900~~`; nothing |
| a box; a field of a form | `[x]` or `[ ]`; its value beside its label, except a password |
| a footnote | `[^1]`, and its text at the end of each passage that has this mark |
| a currency sign in a cell of its own | $900, unless the two columns have different names |
| a mail | its subject as the heading, then senders, recipients, date and text |

`unread` counts `pictures`, `charts`, `embedded_objects`, `text_boxes`, `stamped_scans` (a picture with at most 100 characters),
`attachments`, `hidden_parts`, `formulas_without_value` (save the workbook again), `unknown_symbols` and `unsupported_parts` (such as
comments and XFA forms).

Where a reader can be wrong:

* **All formats.** A header can be missed, or take in the first row. Tables side by side may be mixed. A unit is repeated only from the
  three short lines above its table, and a condition below it only as a marked footnote. What only indentation, bold type, a colour or a
  ring shows is lost. A currency sign in a column without a name can join the wrong number.
* **PDF.** Unclear and right-to-left tables stay in lines; records of two lines, tight headers and charts can give a wrong table.
  Strikethrough, sticky notes, ink and drawn round boxes are not read, but covered text is. "first-class" can lose its hyphen at the end of
  a line. Damaged fonts can give wrong text, and the Arabic ligature lam-alef is swapped.
* **Word.** In .doc files, list numbers inside tables are lost, and later ones may be too low.
* **Excel.** In a filtered .xls sheet, rows hidden by hand are read. Above 200 000 cells, a merged value stands only in its first cell. In
  .xlsb and Excel 95, filtered rows and signs that are only a colour are lost.
* **PowerPoint.** Shapes are read in the order in which they were drawn. Strikethrough in .ppt files is not shown.
* **HTML.** Scripts are not run, and other style sheets are not loaded, so text that only they hide is read.
* **Mail.** Other headers, such as `Reply-To`, are not read. Lines that `format=flowed` has wrapped stay apart.
* **Text.** A calendar is plain text, and HTML in Markdown stays as it is. One or two lines in a legacy encoding can get wrong letters.

A parser has 60 seconds and 1 GiB of memory. It reads 1 000 000 elements of HTML or of an Office part, 2 000 000 cells of an HTML table, 128
MiB of unpacked Office text, 50 000 mails, and 400 000 groups of RTF. A node parses two files at a time, and eight more can wait.
"""
