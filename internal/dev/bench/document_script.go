package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

const (
	// numReplicas is the number of nodes, or of a library's replicas, in the rows of documents.
	numReplicas = 3
	// numEditors is the number of clients, which are spread evenly over the replicas.
	numEditors = 6
	// recordBytes is about the size of a record as JSON, and textBytes that of its text.
	recordBytes = 100
	textBytes   = 64
)

// document is the value that the rows of documents edit.
type document struct {
	Records []record `json:"records"`
}

type record struct {
	ID    string `json:"id"`
	Total int    `json:"total"`
	Text  string `json:"text"`
}

// newDocument returns a document of about so many bytes.
func newDocument(size int, random *rand.Rand) document {
	d := document{Records: make([]record, size/recordBytes)}
	for i := range d.Records {
		d.Records[i] = record{ID: fmt.Sprintf("r%04d", i), Total: 1000, Text: randomText(random)}
	}
	return d
}

// randomText is made of words, so that it compresses about as well as what people write.
func randomText(random *rand.Rand) string {
	words := strings.Fields(`about after again before bring change check close draft early every final first group
		later leave meeting month next notes number office order other paper plan price review send should table week`)
	var text strings.Builder
	for text.Len() < textBytes {
		text.WriteString(words[random.IntN(len(words))] + " ")
	}
	return text.String()[:textBytes]
}

// with returns a copy of the document that has the edit.
func (d document) with(e documentEdit) document {
	d.Records = slices.Clone(d.Records)
	e.apply(d)
	return d
}

// check returns an error that names the first difference between a value and the document.
func (d document) check(value []byte) error {
	var got document
	if err := json.Unmarshal(value, &got); err != nil {
		return err
	}
	if len(got.Records) != len(d.Records) {
		return wrongResultf("it has %d records, not %d", len(got.Records), len(d.Records))
	}
	for i, want := range d.Records {
		if got.Records[i] != want {
			return wrongResultf("an edit is lost or counts twice: it has %+v, not %+v", got.Records[i], want)
		}
	}
	return nil
}

// documentEdit adds to the total of a record, and replaces its text. The document keeps its size,
// and the total shows whether each edit has counted exactly once.
type documentEdit struct {
	Replica  int    `json:"replica"`
	Document int    `json:"document"`
	Record   int    `json:"record"`
	Amount   int    `json:"amount"`
	Text     string `json:"text"`
}

func (e documentEdit) apply(d document) {
	d.Records[e.Record].Total += e.Amount
	d.Records[e.Record].Text = e.Text
}

// rewrite returns the JSON of a document after the edit.
func (e documentEdit) rewrite(value []byte) ([]byte, error) {
	var d document
	if err := json.Unmarshal(value, &d); err != nil {
		return nil, err
	}
	if e.Record >= len(d.Records) {
		return nil, wrongResultf("%s has lost records", keyOf(e.Document))
	}
	e.apply(d)
	return json.Marshal(d)
}

// editScript is the seeded work of one round, which every system gets. Clients share documents but
// not records, so the outcome does not depend on the order of their edits or on a system's tie-breaks.
type editScript struct {
	// Initial is what every document is at first.
	Initial document `json:"initial"`
	// Each of the Steps has one edit for each client.
	Steps [][numEditors]documentEdit `json:"steps"`
	// Want has the documents after all edits.
	Want []document `json:"want"`
}

func newEditScript(size, documents, steps int) editScript {
	random := rand.New(rand.NewPCG(uint64(size), uint64(documents)))
	s := editScript{Initial: newDocument(size, random), Steps: make([][numEditors]documentEdit, steps)}
	for range documents {
		s.Want = append(s.Want, document{slices.Clone(s.Initial.Records)})
	}
	for i := range s.Steps {
		for client := range numEditors {
			e := documentEdit{
				Replica: client % numReplicas, Document: random.IntN(documents),
				Record: client + numEditors*random.IntN(len(s.Initial.Records)/numEditors),
				Amount: 1 + random.IntN(99), Text: randomText(random),
			}
			e.apply(s.Want[e.Document])
			s.Steps[i][client] = e
		}
	}
	return s
}
