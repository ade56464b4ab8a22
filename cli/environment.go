package cli

import (
	"os"
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"
)

// checkEnvironment refuses what the environment sets flags to in the same words as what the command line does.
func (a *commandLine) checkEnvironment() error {
	for _, l := range a.levels {
		for _, flag := range l.flags {
			if err := checkVariable(flag); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkVariable(flag cli.Flag) error {
	ignoreEmptyVariables(flag)
	documented, ok := flag.(cli.DocGenerationFlag)
	if !ok {
		return nil
	}
	for _, variable := range documented.GetEnvVars() {
		value := os.Getenv(variable)
		if value == "" {
			continue
		}
		if _, isSwitch := flag.(*cli.BoolFlag); isSwitch {
			if _, err := strconv.ParseBool(value); err != nil {
				return usagef("%s is true or false, not %s", variable, quoted(value))
			}
			continue
		}
		if err := checkValue(flag, flag.Names()[0], value); err != nil {
			return usagef("%s: %s", variable, err)
		}
	}
	return nil
}

// ignoreEmptyVariables takes an empty variable for none: that is what a line like KVNODE_NAME= in a file of variables means.
func ignoreEmptyVariables(flag cli.Flag) {
	isEmpty := func(variable string) bool {
		value, set := os.LookupEnv(variable)
		return set && value == ""
	}
	switch flag := flag.(type) {
	case *cli.StringFlag:
		flag.EnvVars = slices.DeleteFunc(flag.EnvVars, isEmpty)
	case *cli.StringSliceFlag:
		flag.EnvVars = slices.DeleteFunc(flag.EnvVars, isEmpty)
	}
}
