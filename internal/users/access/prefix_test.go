package access_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
)

func TestAPrefixGrantsItsKeys(t *testing.T) {
	t.Parallel()
	g, _ := open(t, "name: shop, certificate: true, read: [prices, 'stock:all/', 'stock:shop17/tea/'], write: ['stock:shop17/', 'price?:own:', '*:*/']")
	shop := login(t, g, access.Credentials{Certified: "shop"})
	require.Equal(t, access.Keys{Prefixes: []string{"*/", "all/", "shop17/"}}, shop.Keys(access.Read, "stock"))
	require.Equal(t, access.Keys{Prefixes: []string{"*/", "shop17/"}}, shop.Keys(access.Write, "stock"))
	require.Equal(t, access.Keys{All: true}, shop.Keys(access.Read, "prices"))
	require.Equal(t, access.Keys{Prefixes: []string{"*/", "own:"}}, shop.Keys(access.Write, "prices"))
	require.True(t, shop.Keys(access.Admin, "stock").IsEmpty())
	require.True(t, access.Session{}.Keys(access.Read, "stock").IsEmpty())

	for key, most := range map[string]access.Role{
		"shop17/": access.Write, "shop17/tea": access.Write, "*/x": access.Write, "all/tea": access.Read,
		"shop17": 0, "shop170/tea": 0, "Shop17/tea": 0, "x/shop17/": 0, "any/x": 0, "": 0,
	} {
		for _, role := range access.Roles() {
			require.Equal(t, role <= most, shop.Check(access.OnKeys(role, "stock", "shop17/a", key)) == nil, "%s on %q", role, key)
		}
	}
}

func TestAPrefixIsNotARightOnTheTable(t *testing.T) {
	t.Parallel()
	g, _ := open(t, "name: shop, certificate: true, write: ['stock:shop17/', '*:shop17/']")
	shop := login(t, g, access.Credentials{Certified: "shop"})
	for _, right := range []access.Right{
		access.On(access.Read, "stock"), access.On(access.Read, "stock:shop17/"), access.OnAny(access.Read), access.Everywhere(access.Read), access.Metrics(),
	} {
		require.ErrorIs(t, shop.Check(right), access.ErrForbidden, "%v", right)
		require.False(t, g.Allows("shop", right), "%v", right)
	}
}

func TestAReloadRevokesAPrefix(t *testing.T) {
	t.Parallel()
	g, reload := open(t, "name: shop, certificate: true, write: ['stock:a/', 'stock:b/']")
	shop, fingerprint := login(t, g, access.Credentials{Certified: "shop"}), g.Fingerprint()
	lost := map[string]bool{}
	for _, key := range []string{"a/k", "b/k"} {
		defer shop.OnLoss(access.OnKeys(access.Write, "stock", key), func(error) { lost[key] = true })()
	}
	before := shop.Keys(access.Write, "stock")
	require.NoError(t, reload("name: shop, certificate: true, write: ['stock:a/']"))
	require.Equal(t, map[string]bool{"b/k": true}, lost)
	require.False(t, before.Equal(shop.Keys(access.Write, "stock")))
	require.NotEqual(t, fingerprint, g.Fingerprint())
}

func TestPrefixesThatCouldGrantMoreThanIntendedAreRefused(t *testing.T) {
	t.Parallel()
	for grant, advice := range map[string]string{
		"stock:shop1": "separator", "stock:shop": "separator", "stock:café": "separator", "stock:cafe\u0301": "separator", "stock:店": "separator",
		"stock:": "1 to 1024", "stock:\xff/": "UTF-8", "stock:a\n/": "control", "stock:" + strings.Repeat("/", 1025): "1 to 1024",
		"stock:shop1/*": "not a pattern", ":a/": "bad pattern", "a/b:c/": "bad pattern",
	} {
		require.ErrorContains(t, access.CheckGrant(access.Write, grant), advice, "%q", grant)
	}
	_, err := access.Parse([]byte(root + "  - {name: shop, admin: ['stock:a/']}\n"))
	require.ErrorContains(t, err, "line 3, column 26: bad key prefix")
}

func TestPrefixesSurviveEncoding(t *testing.T) {
	t.Parallel()
	f, err := access.Parse([]byte(root))
	require.NoError(t, err)
	grants := []string{"t:a/", "t:a: ", "t:#'\"\\", "t:é, [x]/", "t::"}
	f.Users = append(f.Users, &access.User{Name: "shop", Write: grants})
	raw, err := f.Encode()
	require.NoError(t, err)
	again, err := access.Parse(raw)
	require.NoError(t, err)
	require.Equal(t, grants, again.User("shop").Write)
}
