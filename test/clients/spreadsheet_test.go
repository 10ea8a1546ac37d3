package clients

import (
	"encoding/xml"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// cell is what LibreOffice has made of a cell of a CSV file.
type cell struct {
	Type    string   `xml:"urn:oasis:names:tc:opendocument:xmlns:office:1.0 value-type,attr"`
	Number  string   `xml:"value,attr"`
	Formula string   `xml:"formula,attr"`
	Lines   []string `xml:"p"`
}

func (c cell) String() string {
	switch {
	case c.Formula != "":
		return "the formula " + c.Formula
	case c.Type == "float":
		return "the number " + c.Number
	}
	return strings.Join(c.Lines, "\n")
}

// openInLibreOffice imports a CSV file as a user of a language does, and returns its cells that are not empty.
// The import splits at commas, semicolons and tabs at once, as the dialog proposes, and it evaluates formulas.
func openInLibreOffice(t *testing.T, office, file string, languageID int) (rows [][]string) {
	directory := t.TempDir()
	filter := fmt.Sprintf("--infilter=CSV:44/59/9,34,76,1,,%d,false,false,false,false,false,0,true", languageID)
	start(t, []string{"HOME=" + directory}, office, "--headless", filter, "--convert-to", "fods", "--outdir", directory, file).succeeds()
	var document struct {
		Rows []struct {
			Cells []cell `xml:"table-cell"`
		} `xml:"body>spreadsheet>table>table-row"`
	}
	converted := strings.TrimSuffix(filepath.Base(file), ".csv") + ".fods"
	must(t, xml.Unmarshal([]byte(read(t, filepath.Join(directory, converted))), &document))
	for _, row := range document.Rows {
		var texts []string
		for _, c := range row.Cells {
			if c.Type != "" {
				texts = append(texts, c.String())
			}
		}
		rows = append(rows, texts)
	}
	return rows
}

func TestLibreOfficeOpensBothFormsOfAnExport(t *testing.T) {
	tier.Long(t)
	office, curl := tier.Program(t, "soffice"), tier.Program(t, "curl")
	const english, german = 1033, 1031
	cases := []struct{ payload, want string }{
		{"-18.5", "the number -18.5"},
		{"1.250", "the number 1.25"},
		{"+1.5e-3\r\n", "the number 0.0015"},
		{"Kühlung défectueuse, \"−18 °C\"", "Kühlung défectueuse, \"−18 °C\""},
		{"one\ntwo\r\nthree\rfour", "one\ntwo\nthree\nfour"},
		{"=1+1", "'=1+1"},
		{"-1+2", "'-1+2"},
		{"a,=1+1", "a,=1+1"},
		{"a;=1+1", "a;=1+1"},
		{"a\";=1+1;\"\n=1+1", "a\";=1+1;\"\n=1+1"},
		{`{"celsius":-18.5,"door":"shut"}`, `{"celsius":-18.5,"door":"shut"}`},
	}
	s := secureSite()
	config := jetstream.StreamConfig{Name: "READINGS", Subjects: []string{"readings.>"}, Metadata: map[string]string{"holdfast.record_sender": "true"}}
	_, err := s.js.CreateStream(t.Context(), config)
	must(t, err)
	s.deleteAfter(t, config.Name)
	for _, c := range cases {
		_, err := s.js.Publish(t.Context(), "readings.kühlraum", []byte(c.payload))
		must(t, err)
	}
	admin := s.login(t, "admin")

	for decimal, language := range map[string]int{"point": english, "comma": german} {
		t.Run(decimal, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "readings.csv")
			target := s.consoleURL() + "/v1/streams/READINGS/messages?format=csv&decimal=" + decimal
			start(t, admin.variables(), curl, "-sS", "--fail", "-u", admin.user+":"+admin.password, "-o", file, target).succeeds()
			rows := openInLibreOffice(t, office, file, language)
			titles := []string{"time", "subject", "sender", "client", "sequence", "arrival", "payload"}
			if len(rows) != 1+len(cases) || !slices.Equal(rows[0], titles) {
				t.Fatalf("got the rows %q, want %q and %d more", rows, titles, len(cases))
			}
			for i, c := range cases {
				row := rows[1+i]
				want := []string{row[0], "readings.kühlraum", "admin", fmt.Sprint("the number ", 1+i), row[0], c.want} // the client is empty
				if !slices.Equal(row, want) {
					t.Errorf("%q becomes %q, want %q", c.payload, row, want)
				}
			}
		})
	}
}
