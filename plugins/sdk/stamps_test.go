package sdk_test

import (
	"fmt"

	"github.com/kvnode/kvnode/plugins/sdk"
)

func ExampleConflict_StampAt() {
	latest := func(c sdk.Conflict) sdk.Verdict {
		if s, ok := c.StampAt(sdk.Hash("price")); ok && s.Value == sdk.Hash(c.Versions[0].Value) {
			return sdk.Pick(0)
		}
		return sdk.Pick(1)
	}
	c := sdk.NewConflict("lamp", "12", "11").WithBase("10")
	fmt.Println(sdk.Run(latest, c))
	c.Stamps = []sdk.Stamp{{Place: sdk.Hash("price"), Value: sdk.Hash("12")}}
	fmt.Println(sdk.Run(latest, c))
	// Output:
	// pick 1 <nil>
	// pick 0 <nil>
}
