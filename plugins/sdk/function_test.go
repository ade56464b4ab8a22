package sdk_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/sdk"
)

func fourKeys() sdk.Call {
	return sdk.NewCall("arg").WithKey("a", "1").WithAbsentKey("b").WithKey("c", "3").WithKey("d", "4")
}

func changeThree(c sdk.Call) ([]byte, error) {
	c.Records[0].Delete()
	c.Records[0].Set(c.Arg)
	c.Records[1].SetWithTTL([]byte("2"), 500)
	c.Records[2].Delete()
	c.Records[3].Value = []byte("not stored")
	return []byte("ok"), nil
}

func TestRunCommandReportsTheLastChangeOfEachKey(t *testing.T) {
	c := fourKeys()
	got, err := sdk.RunCommand(changeThree, c)
	require.NoError(t, err)
	require.Equal(t, `reply "ok"; set "a" "arg"; set "b" "2" ttl 500; delete "c"`, got.String())
	require.Equal(t, fourKeys(), c)

	c.Records = got.Records
	_, err = sdk.RunQuery(func(seen sdk.Call) ([]byte, error) {
		require.Equal(t, []*sdk.Record{
			{Key: []byte("a"), Value: []byte("arg")},
			{Key: []byte("b"), Value: []byte("2"), TTLMillis: 500},
			{Key: []byte("c"), Absent: true},
			{Key: []byte("d"), Value: []byte("4")},
		}, seen.Records)
		return nil, nil
	}, c)
	require.NoError(t, err)
}

func TestARefusalDiscardsTheChanges(t *testing.T) {
	soldOut := errors.New("sold out")
	got, err := sdk.RunCommand(func(c sdk.Call) ([]byte, error) {
		c.Records[0].Delete()
		return []byte("ignored"), soldOut
	}, fourKeys())
	require.NoError(t, err)
	require.Equal(t, sdk.Result{Refusal: soldOut, Records: fourKeys().Records}, got)
	require.Equal(t, `refuse "sold out"`, got.String())
}

func TestAFunctionMayReorderItsRecords(t *testing.T) {
	got, err := sdk.RunCommand(func(c sdk.Call) ([]byte, error) {
		slices.Reverse(c.Records)
		c.Records[0].Delete()
		return nil, nil
	}, fourKeys())
	require.NoError(t, err)
	require.Equal(t, `reply ""; delete "d"`, got.String())
}

func TestRunningAFunctionReportsWhatANodeTreatsAsATrap(t *testing.T) {
	_, err := sdk.RunQuery(changeThree, fourKeys())
	require.ErrorContains(t, err, "a query changed a key")
	_, err = sdk.RunCommand(func(c sdk.Call) ([]byte, error) {
		c.Records[0].SetWithTTL(nil, abi.MaxTTL+1)
		return nil, nil
	}, fourKeys())
	require.ErrorIs(t, err, abi.ErrTTL)
}

func TestAFunctionThatWasNotRegisteredRefuses(t *testing.T) {
	got, err := sdk.RunCommand(nil, fourKeys())
	require.NoError(t, err)
	require.ErrorContains(t, got.Refusal, "call command.Handle")
}

func ExampleRunCommand() {
	swap := func(c sdk.Call) ([]byte, error) {
		old := c.Records[0].Value
		c.Records[0].Set(c.Arg)
		return old, nil
	}
	result, err := sdk.RunCommand(swap, sdk.NewCall("pear").WithKey("fruit", "apple"))
	fmt.Println(result.String(), err)
	// Output: reply "apple"; set "fruit" "pear" <nil>
}
