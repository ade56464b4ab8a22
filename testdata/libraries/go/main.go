// The key of a write names a library. The check accepts the write if that library makes "want" of "input".
package main

import (
	"fmt"
	"net/mail"
	"strings"
	"text/template"
	"time"

	"github.com/Rhymond/go-money"
	"github.com/araddon/dateparse"
	"github.com/asaskevich/govalidator"
	validation "github.com/go-ozzo/ozzo-validation/v4"
	"github.com/go-playground/validator/v10"
	"github.com/google/uuid"
	"github.com/jinzhu/now"
	"github.com/oklog/ulid/v2"
	"github.com/rs/xid"
	"github.com/shopspring/decimal"

	"github.com/kvnode/kvnode/plugins/sdk/rules"
	"github.com/kvnode/kvnode/plugins/sdk/writes"
)

func init() {
	rules.Handle(rules.Paths{"/use": rules.Own(merge)})
	writes.Handle(check)
}

// merge runs a library where there are no checks, as in a browser.
func merge(p *rules.Place[string]) (string, error) {
	return uses[string(p.Conflict.Key)](p.Newer()), nil
}

func check(w writes.Write) error {
	got := uses[string(w.Key)](writes.After[string](w, "/input"))
	if got != writes.After[string](w, "/want") {
		return fmt.Errorf("got %s", got)
	}
	return nil
}

var (
	validate = validator.New()
	greeting = template.Must(template.New("").Parse(`Dear {{printf "%q" .Name}}`))
)

type person struct {
	Mail string `validate:"required,email"`
}

var uses = map[string]func(input string) string{
	"validator":       func(s string) string { return fmt.Sprint(validate.Struct(person{s}) == nil) },
	"ozzo-validation": func(s string) string { return fmt.Sprint(validation.Validate(s, validation.Length(2, 5))) },
	"govalidator":     func(s string) string { return fmt.Sprint(govalidator.IsURL(s), govalidator.IsEmail(s)) },
	"dateparse":       func(s string) string { return dateparse.MustParse(s).Format(time.DateOnly) },
	"now":             func(s string) string { return now.With(now.MustParse(s)).EndOfMonth().Format(time.DateOnly) },
	"decimal":         func(s string) string { return decimal.RequireFromString(s).Mul(decimal.New(119, -2)).StringFixed(2) },
	"go-money":        func(s string) string { return money.New(123456, s).Display() },
	"uuid":            func(s string) string { return fmt.Sprint(uuid.MustParse(s).Version(), uuid.New() == uuid.New()) },
	"ulid":            func(s string) string { return fmt.Sprint(ulid.MustParse(s).Time() < ulid.Make().Time()) },
	"xid":             func(s string) string { return fmt.Sprint(must(xid.FromString(s)).Time().Before(xid.New().Time())) },
	"net/mail":        func(s string) string { return must(mail.ParseAddress(s)).Address },
	"time":            func(s string) string { return fmt.Sprint(must(time.Parse(time.DateOnly, s)).Before(time.Now())) },
	"zones":           func(s string) string { return time.Unix(1593561600, 0).In(must(time.LoadLocation(s))).Format("15:04 MST") },
	"text/template": func(s string) string {
		var text strings.Builder
		err := greeting.Execute(&text, struct{ Name string }{s})
		return must(text.String(), err)
	},
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {}
