package main

import (
	"go/types"
	"slices"
	"strings"
)

// api maps each feature to the declaration that provides it.
type api map[feature]types.Object

// walker collects the features of a module. It calls each type by the name in its declaration.
type walker struct {
	features api
	reached  map[string]bool // by qualified name
}

func walk(m *module) *walker {
	w := &walker{features: api{}, reached: map[string]bool{}}
	for _, p := range m.importable {
		for _, name := range p.Scope().Names() {
			if object := p.Scope().Lookup(name); object.Exported() {
				w.addExport(object)
			}
		}
	}
	return w
}

func (w *walker) addExport(object types.Object) {
	switch object.(type) {
	case *types.Const:
		w.add(object, "const", w.text(object.Type()))
	case *types.Var:
		w.add(object, "var", w.text(object.Type()))
	case *types.Func:
		w.add(object, "func", strings.TrimPrefix(w.text(object.Type()), "func"))
	case *types.TypeName:
		// This feature is the same for a defined type, and for the alias that remains when it moves.
		w.add(object, kindDenotes, w.denotedText(object.Type()))
	}
}

// reach adds the features of a defined type when it is first mentioned.
func (w *walker) reach(named *types.Named) {
	object := named.Obj()
	if w.reached[qualifiedName(object)] {
		return
	}
	w.reached[qualifiedName(object)] = true
	if !isOwn(object) {
		return
	}
	parameters := w.typeParametersText(named.TypeParams())
	switch underlying := named.Underlying().(type) {
	case *types.Struct:
		w.add(object, "type", parameters+"struct")
		w.addFields(named, underlying, map[*types.Struct]bool{})
		if isComparable(named) {
			w.add(object, "comparable", "")
		}
	case *types.Interface:
		w.addInterface(object, parameters, underlying)
	default:
		w.add(object, "type", parameters+w.text(underlying))
	}
	w.addMethods(named)
}

// isComparable assumes that the arguments of a generic type are comparable.
func isComparable(named *types.Named) bool {
	if named.TypeParams().Len() == 0 {
		return types.Comparable(named)
	}
	arguments := slices.Repeat([]types.Type{types.Typ[types.Int]}, named.TypeParams().Len())
	instance, _ := types.Instantiate(nil, named, arguments, false) // only validation returns an error
	return types.Comparable(instance)
}

// addInterface lists all methods in one feature, because an added method breaks implementations.
func (w *walker) addInterface(object types.Object, parameters string, i *types.Interface) {
	if !i.IsMethodSet() {
		w.add(object, "type", parameters+w.text(i))
		return
	}
	w.add(object, "type", parameters+"interface")
	var names []string
	for method := range i.Methods() {
		if !method.Exported() {
			return // no other package can implement it
		}
		names = append(names, method.Name())
	}
	w.add(object, "requires", strings.Join(names, " "))
}

// addFields adds the fields that owner gets from s and from the structs that s embeds.
func (w *walker) addFields(owner *types.Named, s *types.Struct, visited map[*types.Struct]bool) {
	if visited[s] {
		return
	}
	visited[s] = true
	for field := range s.Fields() {
		// Another field or method of the same name can shadow this one.
		selected, path, _ := types.LookupFieldOrMethod(owner, true, field.Pkg(), field.Name())
		if selected == field {
			kind := kindField
			if len(path) > 1 {
				kind = kindPromotedField
			}
			w.addMember(owner, field, kind)
		}
		inner := field.Type().Underlying()
		if pointer, ok := inner.(*types.Pointer); ok {
			inner = pointer.Elem().Underlying()
		}
		if embedded, ok := inner.(*types.Struct); ok && field.Embedded() {
			w.addFields(owner, embedded, visited)
		}
	}
}

// addMethods includes promoted methods.
func (w *walker) addMethods(owner *types.Named) {
	ofValue := types.NewMethodSet(owner)
	for method := range ofValue.Methods() {
		w.addMember(owner, method.Obj(), kindMethod)
	}
	for method := range types.NewMethodSet(types.NewPointer(owner)).Methods() {
		if ofValue.Lookup(method.Obj().Pkg(), method.Obj().Name()) == nil {
			w.addMember(owner, method.Obj(), kindPointerMethod)
		}
	}
}

func (w *walker) addMember(owner *types.Named, member types.Object, kind string) {
	if member.Exported() {
		f := feature{owner: qualifiedName(owner.Obj()), member: "." + member.Name(), kind: kind, detail: w.text(member.Type())}
		w.features[f] = member
	}
}

func (w *walker) add(object types.Object, kind, detail string) {
	w.features[feature{owner: qualifiedName(object), kind: kind, detail: detail}] = object
}
