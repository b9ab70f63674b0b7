// Debian's ESLint cannot parse optional chaining or private fields, so the package and its tests use one from npm.
'use strict';

module.exports = [
  require('@eslint/js').configs.recommended,
  {
    languageOptions: { ecmaVersion: 2022, sourceType: 'commonjs', globals: require('globals').node },
    rules: { eqeqeq: 'error', 'max-len': ['error', 140], 'no-var': 'error', 'prefer-const': 'error', semi: 'error', strict: 'error' },
  },
];
