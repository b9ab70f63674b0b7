// Importing this module calls instrument() with the settings of the environment.
export {};
