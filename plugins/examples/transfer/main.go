// Command transfer moves an amount between two accounts atomically, and adds up accounts.
package main

import (
	"errors"
	"math"
	"strconv"

	"github.com/kvnode/kvnode/plugins/sdk"
	"github.com/kvnode/kvnode/plugins/sdk/command"
	"github.com/kvnode/kvnode/plugins/sdk/query"
)

func init() {
	command.Handle(transfer)
	query.Handle(total)
}

// transfer moves the amount in the argument from the first key to the second, and replies with both
// new balances.
func transfer(c sdk.Call) ([]byte, error) {
	if len(c.Records) != 2 {
		return nil, errors.New("name two keys: the account that pays, then the one that receives")
	}
	amount, err := strconv.ParseUint(string(c.Arg), 10, 64)
	if err != nil || amount == 0 {
		return nil, errors.New("the argument must be a positive whole number")
	}
	balances, err := readBalances(c.Records)
	if err != nil {
		return nil, err
	}
	switch {
	case balances[0] < amount:
		return nil, errors.New("insufficient funds")
	case balances[1] > math.MaxUint64-amount:
		return nil, errors.New("the receiving balance would exceed 64 bits")
	}
	from, to := strconv.FormatUint(balances[0]-amount, 10), strconv.FormatUint(balances[1]+amount, 10)
	c.Records[0].Set([]byte(from))
	c.Records[1].Set([]byte(to))
	return []byte(`{"from":` + from + `,"to":` + to + `}`), nil
}

// total replies with the sum of the balances.
func total(c sdk.Call) ([]byte, error) {
	balances, err := readBalances(c.Records)
	if err != nil {
		return nil, err
	}
	var sum uint64
	for _, balance := range balances {
		if sum > math.MaxUint64-balance {
			return nil, errors.New("the sum exceeds 64 bits")
		}
		sum += balance
	}
	return strconv.AppendUint(nil, sum, 10), nil
}

// readBalances returns the balance of each account. An absent account is an error, so that a
// mistyped name cannot receive money.
func readBalances(accounts []*sdk.Record) ([]uint64, error) {
	balances := make([]uint64, len(accounts))
	for i, account := range accounts {
		if account.Absent {
			return nil, errors.New("account " + string(account.Key) + " does not exist")
		}
		var err error
		if balances[i], err = strconv.ParseUint(string(account.Value), 10, 64); err != nil {
			return nil, errors.New("the value of " + string(account.Key) + " is not a balance")
		}
	}
	return balances, nil
}

func main() {}
