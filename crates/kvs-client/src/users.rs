//! The requests that concern users.

use kvs_core::Database;
use redis::cmd;

use crate::connection::args;
use crate::{ClientError, Connection};

type Result<T> = std::result::Result<T, ClientError>;

impl Connection {
    /// Returns the home database of the user that this connection has logged in as.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn home_database(&self) -> Result<Database> {
        let info: String = self.query(cmd("CLIENT").arg("INFO"), false).await?;
        let home = info.split(' ').find_map(|field| field.strip_prefix("db=")?.parse().ok());
        home.ok_or_else(|| self.strange(false, &"CLIENT INFO names no database"))
    }

    /// Returns one line for each user, with its name and its rules, as `ACL LIST` does.
    ///
    /// # Errors
    /// See [`ClientError`]. Only an admin may list the users.
    pub async fn users(&self) -> Result<Vec<String>> {
        let lines: Vec<Vec<u8>> = self.query(cmd("ACL").arg("LIST"), false).await?;
        Ok(lines.iter().map(|line| String::from_utf8_lossy(line).into_owned()).collect())
    }

    /// Creates or changes a user, with the rules of `ACL SETUSER`.
    ///
    /// ```no_run
    /// # async fn example(admin: kvs_client::Connection) -> Result<(), kvs_client::ClientError> {
    /// admin.set_user("shop", &["on", ">secret", "~shop:*", "+@read", "+@write"]).await?;
    /// assert!(admin.remove_user("shop").await?);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// See [`ClientError`]. If the server refuses a rule, it applies none.
    pub async fn set_user(&self, name: &str, rules: &[impl AsRef<str>]) -> Result<()> {
        self.write(cmd("ACL").arg("SETUSER").arg(name).arg(args(rules))).await
    }

    /// Removes a user, and returns whether it existed.
    ///
    /// # Errors
    /// See [`ClientError`]. The server refuses to remove the last admin.
    pub async fn remove_user(&self, name: &str) -> Result<bool> {
        self.query(cmd("ACL").arg("DELUSER").arg(name), true).await
    }
}
