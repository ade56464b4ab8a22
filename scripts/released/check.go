package main

import (
	"errors"
	"fmt"
	"go/types"
	"maps"
	"slices"
)

const (
	adviceMissing = `These released features are missing or have changed, so programs that use them no longer compile.
Restore them. Keep an old name as an alias or a wrapper in the package's deprecated.go:`

	advicePublic = `These public names are new, and are not declared in a package for users (kvnode, kv, rest, readreplica, plugins/abi, plugins/sdk).
A release would have to keep them forever. Unexport them, or move them to a package below internal/.
If users need one, declare it in a package for users:`

	adviceHidden = `Programs can newly reach these internal types and members, through exported signatures, fields or aliases.
A release would have to keep them forever. Unexport what leads to a new type. Unexport a new member, or
replace it with a function of the internal package, which programs cannot call:`
)

// check returns an error if the module lacks a released feature, or has a new name where none is allowed.
func check(m *module, released, exceptions []feature) error {
	current := describe(m, released)
	var missing, newPublic, newHidden []feature
	isReleased := map[string]bool{}
	for _, f := range released {
		isReleased[f.name()] = true
		exists := current[f] != nil || current[f.strongest()] != nil
		if !exists && !slices.Contains(exceptions, f) {
			missing = append(missing, f)
		}
	}
	for f, object := range current {
		if isReleased[f.name()] || mayBeAdded(object) {
			continue
		}
		if isHidden(f.owner) || isHidden(qualifiedName(object)) {
			newHidden = append(newHidden, f)
		} else {
			newPublic = append(newPublic, f)
		}
	}
	return errors.Join(refuse(adviceMissing, missing), refuse(advicePublic, newPublic), refuse(adviceHidden, newHidden))
}

// mayBeAdded looks only at where a name is declared. So a type for users, or a type of another
// module, may gain a member even if the implementation embeds that type.
func mayBeAdded(object types.Object) bool {
	if !isOwn(object) {
		return true
	}
	return object.Exported() && isForUsers(object.Pkg().Path())
}

func refuse(advice string, features []feature) error {
	if len(features) == 0 {
		return nil
	}
	return fmt.Errorf("%s\n\n%s", advice, formatList(features))
}

// additions lists the features of the module that no release has.
func additions(m *module, released []feature) string {
	added := describe(m, released)
	for _, f := range released {
		delete(added, f)
	}
	return formatList(slices.Collect(maps.Keys(added)))
}
