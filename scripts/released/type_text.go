package main

import (
	"fmt"
	"go/types"
	"iter"
	"strings"
)

// text formats a type, and reaches the defined types in it. Unlike [types.TypeString], it leaves out
// what does not affect a type's identity: aliases, and the names of parameters and type parameters.
func (w *walker) text(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		return types.Typ[t.Kind()].String() // byte is uint8
	case *types.Named:
		w.reach(t.Origin())
		return qualifiedName(t.Obj()) + inBrackets(join(t.TypeArgs().Types(), ", ", w.text))
	case *types.TypeParam:
		return fmt.Sprintf("$%d", t.Index())
	case *types.Pointer:
		return "*" + w.text(t.Elem())
	case *types.Slice:
		return "[]" + w.text(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), w.text(t.Elem()))
	case *types.Map:
		return "map[" + w.text(t.Key()) + "]" + w.text(t.Elem())
	case *types.Chan:
		keywords := map[types.ChanDir]string{types.SendRecv: "chan", types.SendOnly: "chan<-", types.RecvOnly: "<-chan"}
		return keywords[t.Dir()] + " " + w.text(t.Elem())
	case *types.Signature:
		return w.signatureText(t)
	case *types.Struct:
		return w.structText(t)
	case *types.Interface:
		return w.interfaceText(t)
	case *types.Union:
		return join(t.Terms(), " | ", w.termText)
	default:
		panic(fmt.Sprintf("released: unknown kind of type %T", t))
	}
}

// denotedText formats the type that a type declaration stands for, with its type parameters.
func (w *walker) denotedText(t types.Type) string {
	if alias, ok := t.(*types.Alias); ok {
		return w.typeParametersText(alias.TypeParams()) + w.text(t)
	}
	parameters := t.(*types.Named).TypeParams()
	arguments := join(parameters.TypeParams(), ", ", func(p *types.TypeParam) string { return w.text(p) })
	return w.typeParametersText(parameters) + w.text(t) + inBrackets(arguments)
}

func (w *walker) typeParametersText(parameters *types.TypeParamList) string {
	return inBrackets(join(parameters.TypeParams(), ", ", func(p *types.TypeParam) string { return w.text(p.Constraint()) }))
}

func (w *walker) signatureText(s *types.Signature) string {
	typeOf := func(v *types.Var) string { return w.text(v.Type()) }
	parameters := join(s.Params().Variables(), ", ", typeOf)
	if s.Variadic() {
		parameters += "..."
	}
	text := "func" + w.typeParametersText(s.TypeParams()) + "(" + parameters + ")"
	if s.Results().Len() > 0 {
		text += " (" + join(s.Results().Variables(), ", ", typeOf) + ")"
	}
	return text
}

func (w *walker) structText(s *types.Struct) string {
	var fields []string
	for i := range s.NumFields() {
		text := s.Field(i).Name() + " " + w.text(s.Field(i).Type())
		if s.Field(i).Embedded() {
			text = "embedded " + text
		}
		if s.Tag(i) != "" {
			text += fmt.Sprintf(" %#q", s.Tag(i))
		}
		fields = append(fields, text)
	}
	return "struct{" + strings.Join(fields, "; ") + "}"
}

func (w *walker) interfaceText(i *types.Interface) string {
	var elements []string
	for method := range i.Methods() {
		elements = append(elements, method.Name()+" "+w.text(method.Type()))
	}
	if !i.IsMethodSet() {
		elements = append(elements, join(i.EmbeddedTypes(), "; ", w.text))
	}
	return "interface{" + strings.Join(elements, "; ") + "}"
}

func (w *walker) termText(term *types.Term) string {
	if term.Tilde() {
		return "~" + w.text(term.Type())
	}
	return w.text(term.Type())
}

func join[T any](items iter.Seq[T], separator string, text func(T) string) string {
	var texts []string
	for item := range items {
		texts = append(texts, text(item))
	}
	return strings.Join(texts, separator)
}

func inBrackets(list string) string {
	if list == "" {
		return ""
	}
	return "[" + list + "]"
}
