package readings

import (
	"encoding/base64"
	"encoding/csv"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"holdfast/internal/header"
)

const (
	// byteOrderMark makes Excel read the file as UTF-8.
	byteOrderMark = "\ufeff"
	timeLayout    = "2006-01-02T15:04:05.000Z"
)

// Sheet writes rows as CSV. No text in them becomes a formula in a spreadsheet.
type Sheet struct {
	out          *csv.Writer
	fields       Fields
	decimalComma bool
}

// NewSheet begins a file. With decimalComma, numbers have a comma, and semicolons separate the cells.
// Errors of out are returned by the methods.
func NewSheet(out io.Writer, fields Fields, decimalComma bool) *Sheet {
	s := &Sheet{out: csv.NewWriter(out), fields: fields, decimalComma: decimalComma}
	s.out.UseCRLF = true
	if decimalComma {
		s.out.Comma = ';'
	}
	titles := []string{byteOrderMark + "time", "subject", "sender", "client", "sequence", "arrival"}
	for _, name := range fields {
		titles = append(titles, textCell(name))
	}
	if len(fields) == 0 {
		titles = append(titles, "payload")
	}
	_ = s.out.Write(titles) // the writer keeps its error
	return s
}

// Add writes a row.
func (s *Sheet) Add(row *Row) error {
	sender := header.SenderOf(row.Header)
	cells := []string{
		row.Time().UTC().Format(timeLayout), textCell(row.Subject), textCell(sender.String()), textCell(sender.Client),
		strconv.FormatUint(row.Seq, 10), row.Arrival.UTC().Format(timeLayout),
	}
	for _, value := range s.fields.values(row.Payload) {
		cells = append(cells, s.valueCell(value))
	}
	return s.out.Write(cells)
}

// Finish writes the rows that are still buffered.
func (s *Sheet) Finish() error {
	s.out.Flush()
	return s.out.Error()
}

// Abandon is Finish for a file that lacks rows. Its last line says so, for whoever gets the file without the error.
func (s *Sheet) Abandon(reason string) {
	_ = s.out.Write([]string{textCell("INCOMPLETE: " + reason)}) // the caller is already failing
	s.out.Flush()
}

func (s *Sheet) valueCell(value string) string {
	number, isNumber := asNumber(value)
	switch {
	case !isNumber:
		return textCell(value)
	case s.decimalComma:
		return keepWhole(strings.Replace(number, ".", ",", 1))
	}
	return number
}

// lineBreaks keeps a lone CR, which the CSV writer would drop.
var lineBreaks = strings.NewReplacer("\r\n", "\n", "\r", "\n")

func textCell(text string) string {
	isBinary := func(r rune) bool { return r < ' ' && r != '\t' && r != '\n' && r != '\r' }
	if !utf8.ValidString(text) || strings.ContainsFunc(text, isBinary) {
		return "base64:" + base64.StdEncoding.EncodeToString([]byte(text))
	}
	text = lineBreaks.Replace(text)
	// An import may trim white space, and some spreadsheets take the wide forms of the signs too.
	first, _ := utf8.DecodeRuneInString(strings.TrimLeftFunc(text, unicode.IsSpace))
	if strings.ContainsRune("=+-@＝＋－＠", first) {
		text = "'" + text
	}
	return keepWhole(text)
}

// keepWhole makes the writer quote a cell that has any common separator. LibreOffice splits at all three by default.
// So -18,5 would become two numbers, and a formula could begin in the middle of a text.
func keepWhole(cell string) string {
	if strings.ContainsAny(cell, ",;\t") {
		return cell + "\r" // the writer quotes a cell with a CR, and drops the CR
	}
	return cell
}
